/* The start of a command without starting Python: ask the node's warm process to run it, else become Python.

   The same as client.py, where the protocol is written down. Built by build.py, which defines START, the name of a script beside this program. */

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#define MAGIC "VIGIL1"
#define LIMIT (4 << 20)
#define PATIENCE_S 2

extern char **environ;
static volatile pid_t command; /* the process that runs the command */
static char script[PATH_MAX + sizeof START];
static char python[PATH_MAX]; /* the interpreter of this installation */

/* Read the interpreter from the first line of the script. Return 0 if that line does not name it. */
static int find_python(void) {
    if (!realpath((const char *)getauxval(AT_EXECFN), script) && !realpath("/proc/self/exe", script))
        return 0;
    strcpy(strrchr(script, '/') + 1, START);
    int file = open(script, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return 0;
    ssize_t length = pread(file, python, sizeof python - 1, strlen("#!"));
    close(file);
    python[strcspn(python, "\n")] = 0;
    /* Some installers add options, or start the interpreter through a shell if its path has blanks. */
    return length > 0 && strcmp(python, "/bin/sh") && !access(python, X_OK);
}

static void pass_on(int number) {
    int kept = errno;
    kill(-command, number); /* its children have left our process group, too */
    errno = kept;
}

static void stop(int number) {
    (void)number;
    pass_on(SIGSTOP);
    raise(SIGSTOP);
}

static void handle(int number, void (*handler)(int)) {
    struct sigaction before, now = {.sa_handler = handler, .sa_flags = SA_RESTART};
    if (sigaction(number, NULL, &before) == 0 && before.sa_handler != SIG_IGN) /* ignored under nohup */
        sigaction(number, &now, NULL);
}

static int find_socket(const char *program, struct sockaddr_un *address) {
    const char *run_dir = getenv("VIGIL_RUN_DIR");
    char copy[sizeof address->sun_path] = "";
    if (!run_dir || !*run_dir) {
        run_dir = "/run/vigil";
        const char *tail = strrchr(program, '/');
        static const char folder[] = "/commands"; /* RUN_DIR/commands/NAME */
        size_t length = tail ? (size_t)(tail - program) : 0;
        if (length >= sizeof folder - 1 && length < sizeof copy && !strncmp(tail - (sizeof folder - 1), folder, sizeof folder - 1)) {
            memcpy(copy, program, length - (sizeof folder - 1));
            run_dir = copy;
        }
    }
    address->sun_family = AF_UNIX;
    return snprintf(address->sun_path, sizeof address->sun_path, "%s/warm.sock", run_dir) < (int)sizeof address->sun_path;
}

static int append(char *body, size_t *used, const char *text) {
    size_t length = strlen(text) + 1;
    if (*used + length > LIMIT)
        return 0;
    memcpy(body + *used, text, length);
    *used += length;
    return 1;
}

static char *request(int count, char **words, size_t *used) {
    char *body = malloc(LIMIT), home[sizeof python], number[16];
    if (!body)
        return NULL;
    mode_t mask = umask(077);
    umask(mask);
    int fits = append(body, used, dirname(strcpy(home, python)));
    snprintf(number, sizeof number, "%u", (unsigned)mask);
    fits = fits && append(body, used, number);
    snprintf(number, sizeof number, "%d", count);
    fits = fits && append(body, used, number);
    for (int i = 0; fits && i < count; i++)
        fits = append(body, used, words[i]);
    for (char **each = environ; fits && *each; each++)
        fits = append(body, used, *each);
    return fits ? body : NULL;
}

static int send_all(int connection, const char *data, size_t left) {
    while (left) {
        ssize_t sent = send(connection, data, left, MSG_NOSIGNAL);
        if (sent < 0 && errno == EINTR)
            continue;
        if (sent <= 0)
            return 0;
        data += sent;
        left -= (size_t)sent;
    }
    return 1;
}

static int send_head(int connection, size_t length) {
    int descriptors[4] = {open(".", O_PATH | O_DIRECTORY | O_CLOEXEC), 0, 1, 2};
    unsigned char head[sizeof MAGIC - 1 + 4] = MAGIC;
    for (int i = 0; i < 4; i++)
        head[sizeof MAGIC - 1 + i] = (unsigned char)(length >> (24 - 8 * i));
    union {
        char space[CMSG_SPACE(sizeof descriptors)];
        struct cmsghdr aligned;
    } control = {{0}};
    struct iovec part = {head, sizeof head};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = control.space, .msg_controllen = sizeof control.space};
    struct cmsghdr *passed = CMSG_FIRSTHDR(&message);
    passed->cmsg_level = SOL_SOCKET;
    passed->cmsg_type = SCM_RIGHTS;
    passed->cmsg_len = CMSG_LEN(sizeof descriptors);
    memcpy(CMSG_DATA(passed), descriptors, sizeof descriptors);
    int sent = descriptors[0] >= 0 && sendmsg(connection, &message, MSG_NOSIGNAL) == (ssize_t)sizeof head;
    if (descriptors[0] >= 0)
        close(descriptors[0]);
    return sent;
}

/* The kind of the answer, 0 when there is none. */
static char answer(int connection, uint32_t *number) {
    unsigned char data[5];
    size_t got = 0;
    while (got < sizeof data) {
        ssize_t more = recv(connection, data + got, sizeof data - got, 0);
        if (more < 0 && errno == EINTR)
            continue;
        if (more <= 0)
            return 0;
        got += (size_t)more;
    }
    *number = (uint32_t)data[1] << 24 | (uint32_t)data[2] << 16 | (uint32_t)data[3] << 8 | data[4];
    return (char)data[0];
}

static void ask(int count, char **words) {
    struct sockaddr_un address = {0};
    size_t used = 0;
    uint32_t number = 0;
    for (int stream = 0; stream < 3; stream++)
        if (fcntl(stream, F_GETFD) < 0) /* the socket would take its number, and be passed on in its place */
            return;
    int connection = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (connection < 0 || !find_socket(words[0], &address) || connect(connection, (struct sockaddr *)&address, sizeof address))
        return;
    char *body = request(count, words, &used);
    struct timeval patience = {.tv_sec = PATIENCE_S}, for_ever = {0};
    setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    if (!body || !send_head(connection, used) || !send_all(connection, body, used) || answer(connection, &number) != 'P' ||
        setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &for_ever, sizeof for_ever) || !send_all(connection, "G", 1)) {
        free(body);
        close(connection);
        return;
    }
    command = (pid_t)number;
    static const int passed_on[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH, SIGCONT};
    for (size_t i = 0; i < sizeof passed_on / sizeof *passed_on; i++)
        handle(passed_on[i], pass_on);
    handle(SIGTSTP, stop);
    switch (answer(connection, &number)) {
    case 'X':
        send_all(connection, "D", 1);
        _exit((int)number);
    case 'S':
        signal((int)number, SIG_DFL);
        raise((int)number);
        _exit(128 + (int)number);
    default:
        fputs("the process that ran this command is gone; whether it has ended is not known\n", stderr);
        _exit(1);
    }
}

#ifdef OWN_PYTHON
#define OPTIONS "-EP" /* The caller's PYTHONHOME and PYTHONPATH are meant for another Python. */
#else
#define OPTIONS "-P"
#endif

int main(int count, char **words) {
    int found = find_python();
    if (found && count > 0 && !getenv("VIGIL_COLD"))
        ask(count, words);
    static char *start[] = {python, OPTIONS, "-c", "import sys; del sys.argv[0]; from crm.shell.forkserver.commands import main; main()"};
    char **all = calloc((size_t)count + 5, sizeof *all);
    if (!all)
        return 126;
    memcpy(all, start, sizeof start);
    memcpy(all + 4, words, (size_t)count * sizeof *words);
    if (!found) { /* the script does the same, but slower */
        all += 3;
        all[0] = script;
    }
    execv(all[0], all);
    fprintf(stderr, "%s: cannot start %s: %s\n", count ? words[0] : "vigil", all[0], strerror(errno));
    return 127;
}
