/* Passes a promotion or demotion to a keeper, as `_ask` in replicated/actions.py does, without the start of Python.

   vigil-ask SOCKET ACTION MILLISECONDS VERDICT

   It prints why the keeper has refused. Exit code 0: done, 1: not done, 2: the keeper was not asked, or it hangs. */

#include <errno.h>
#include <linux/sockios.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

enum { DONE, NOT_DONE, NOT_ASKED };

/* Return whether the keeper has let its verdict expire without reading the request. One that has read it is at work. */
static int hangs(int keeper, const char *verdict) {
    struct timespec now;
    long until_s = 0;
    int unread = 0;
    FILE *file = fopen(verdict, "r");
    if (!file)
        return 0;
    int is_known = fscanf(file, "%*d %*d %ld", &until_s) == 1 && !clock_gettime(CLOCK_BOOTTIME, &now);
    fclose(file);
    return is_known && now.tv_sec >= until_s && !ioctl(keeper, SIOCOUTQ, &unread) && unread;
}

int main(int count, char **words) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct timespec now;
    char text[4096];
    if (count != 5 || strlen(words[1]) >= sizeof address.sun_path || clock_gettime(CLOCK_MONOTONIC, &now))
        return NOT_ASKED;
    strcpy(address.sun_path, words[1]);
    snprintf(text, sizeof text, "%s %f", words[2], (double)now.tv_sec + (double)now.tv_nsec / 1e9 + atof(words[3]) / 1e3);
    int keeper = socket(AF_UNIX, SOCK_STREAM, 0);
    if (keeper < 0 || connect(keeper, (struct sockaddr *)&address, sizeof address) || send(keeper, text, strlen(text), MSG_NOSIGNAL) < 0)
        return NOT_ASKED;
    for (struct pollfd answer = {.fd = keeper, .events = POLLIN}; poll(&answer, 1, 1000) == 0;)
        if (hangs(keeper, words[4]))
            return NOT_ASKED;
    ssize_t length;
    while ((length = read(keeper, text, sizeof text)) < 0 && errno == EINTR)
        ;
    if (length == 1 && text[0] == '\n')
        return DONE;
    if (length < 0 && errno == ECONNRESET) /* it has ended, and has not read the request */
        return NOT_ASKED;
    if (length <= 0)
        printf("the keeper has ended during the %s", words[2]);
    for (ssize_t i = 0; i < length; i++)
        putchar(text[i] == '\n' && i < length - 1 ? ' ' : text[i]); /* an exit reason is one line */
    return NOT_DONE;
}
