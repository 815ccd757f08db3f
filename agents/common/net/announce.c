/* Tell the neighbours that an address has moved, without the time that an interpreter needs to start.

   vigil-announce NIC ADDRESS[,ADDRESS...] COUNT INTERVAL_MS

   The same as `garp.py announce`, which explains the packets and runs where this program was not built. Built by `python -m crm.shell.forkserver.build`. It is started before
   the address is added. The kernel reports new addresses, so the first announcement follows at once. */

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <linux/if_packet.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <netinet/icmp6.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define EXPECTED_MS 5000 /* until the address must be there; duplicate address detection needs a second or two */

static int family;
static size_t size;                 /* bytes of the address */
static unsigned char mac[6];
static struct address {
    unsigned char ip[16];
    int is_here;
} *addresses;                       /* all of one family */
static size_t listed;
static unsigned nic;

static int fail(const char *what) {
    fprintf(stderr, "vigil-announce: ");
    perror(what);
    return 2;
}

static long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000L + now.tv_nsec / 1000000;
}

/* Mark the address of this entry, if it is ready for use. On a point-to-point link, IFA_ADDRESS is that of the peer. */
static void mark(struct nlmsghdr *entry) {
    struct ifaddrmsg *found = NLMSG_DATA(entry);
    const void *own = NULL;
    if (found->ifa_index != nic || found->ifa_family != family || (found->ifa_flags & (IFA_F_TENTATIVE | IFA_F_DADFAILED)))
        return;
    int left = (int)IFA_PAYLOAD(entry);
    for (struct rtattr *each = IFA_RTA(found); RTA_OK(each, left); each = RTA_NEXT(each, left))
        if (RTA_PAYLOAD(each) >= size && (each->rta_type == IFA_LOCAL || (each->rta_type == IFA_ADDRESS && !own)))
            own = RTA_DATA(each);
    for (size_t at = 0; own && at < listed; at++)
        addresses[at].is_here |= !memcmp(own, addresses[at].ip, size);
}

/* Mark the addresses that the interface has. Return whether it has the last one. */
static int is_here(void) {
    struct {
        struct nlmsghdr head;
        struct ifaddrmsg wanted;
    } request = {{sizeof request, RTM_GETADDR, NLM_F_REQUEST | NLM_F_DUMP, 1, 0}, {.ifa_family = (unsigned char)family}};
    static char data[1 << 16] __attribute__((aligned(NLMSG_ALIGNTO)));
    int kernel = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE), more = kernel >= 0;
    for (size_t at = 0; at < listed; at++)
        addresses[at].is_here = 0;
    if (more && send(kernel, &request, sizeof request, 0) < 0)
        more = 0;
    while (more) {
        ssize_t got = recv(kernel, data, sizeof data, 0);
        if (got <= 0)
            break;
        size_t left = (size_t)got;
        for (struct nlmsghdr *entry = (void *)data; NLMSG_OK(entry, left); entry = NLMSG_NEXT(entry, left)) {
            if (entry->nlmsg_type != RTM_NEWADDR)
                more = 0; /* the end of the list */
            else
                mark(entry);
        }
    }
    if (kernel >= 0)
        close(kernel);
    return addresses[listed - 1].is_here;
}

static int wait_until_here(void) {
    struct sockaddr_nl groups = {.nl_family = AF_NETLINK, .nl_groups = family == AF_INET ? RTMGRP_IPV4_IFADDR : RTMGRP_IPV6_IFADDR};
    int news = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE);
    char data[8192];
    long until = now_ms() + EXPECTED_MS;
    if (news < 0 || bind(news, (struct sockaddr *)&groups, sizeof groups))
        return 0;
    while (!is_here()) {
        struct pollfd news_or_end = {news, POLLIN, 0};
        long left = until - now_ms();
        if (left <= 0)
            return 0;
        poll(&news_or_end, 1, (int)left);
        while (recv(news, data, sizeof data, 0) > 0)
            ;
    }
    close(news);
    return 1;
}

static int send_arp(int raw, const unsigned char *ip) {
    struct {
        unsigned char to[6], from[6];
        uint16_t protocol, hardware, network;
        unsigned char hardware_size, network_size;
        uint16_t operation;
        unsigned char sender[6], sender_ip[4], target[6], target_ip[4];
    } __attribute__((packed)) frame = {.protocol = htons(ETHERTYPE_ARP), .hardware = htons(1), .network = htons(ETHERTYPE_IP), .hardware_size = 6, .network_size = 4};
    memset(frame.to, 0xff, 6);
    memset(frame.target, 0xff, 6);
    memcpy(frame.from, mac, 6);
    memcpy(frame.sender, mac, 6);
    memcpy(frame.sender_ip, ip, 4);
    memcpy(frame.target_ip, ip, 4);
    for (unsigned short operation = 1; operation <= 2; operation++) { /* some equipment learns only from one of both */
        frame.operation = htons(operation);
        if (send(raw, &frame, sizeof frame, 0) < 0)
            return 0;
    }
    return 1;
}

static int forwards(const char *name) {
    char path[128];
    snprintf(path, sizeof path, "/proc/sys/net/ipv6/conf/%s/forwarding", name);
    FILE *setting = fopen(path, "r");
    int value = setting ? fgetc(setting) : '0';
    if (setting)
        fclose(setting);
    return value != '0' && value != EOF;
}

static int send_advertisement(int raw, const char *name, const unsigned char *ip) {
    struct {
        struct nd_neighbor_advert advert;
        unsigned char option[2], address[6];
    } __attribute__((packed)) packet = {.option = {ND_OPT_TARGET_LINKADDR, 1}};
    struct sockaddr_in6 all = {.sin6_family = AF_INET6, .sin6_scope_id = nic}, own = all;
    packet.advert.nd_na_hdr.icmp6_type = ND_NEIGHBOR_ADVERT;
    packet.advert.nd_na_flags_reserved = ND_NA_FLAG_OVERRIDE | (forwards(name) ? ND_NA_FLAG_ROUTER : 0);
    memcpy(&packet.advert.nd_na_target, ip, 16);
    memcpy(packet.address, mac, 6);
    inet_pton(AF_INET6, "ff02::1", &all.sin6_addr);
    memcpy(&own.sin6_addr, ip, 16);
    (void)!bind(raw, (struct sockaddr *)&own, sizeof own); /* the right source address, if the kernel has it ready */
    return sendto(raw, &packet, sizeof packet, 0, (struct sockaddr *)&all, sizeof all) > 0;
}

static int open_socket(void) {
    if (family == AF_INET) {
        struct sockaddr_ll place = {.sll_family = AF_PACKET, .sll_protocol = htons(ETHERTYPE_ARP), .sll_ifindex = (int)nic};
        int raw = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);
        return raw >= 0 && bind(raw, (struct sockaddr *)&place, sizeof place) ? -1 : raw;
    }
    int raw = socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMPV6), hops = 255;
    if (raw >= 0 && (setsockopt(raw, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &hops, sizeof hops) || setsockopt(raw, IPPROTO_IPV6, IPV6_MULTICAST_IF, &nic, sizeof nic)))
        return -1;
    return raw;
}

static int read_addresses(char *list) {
    addresses = calloc(strlen(list) / 2 + 1, sizeof *addresses);
    for (char *each = strtok(list, ","); addresses && each; each = strtok(NULL, ","))
        if (inet_pton(family, each, addresses[listed++].ip) != 1)
            return 0;
    return listed > 0;
}

int main(int count, char **words) {
    if (count != 5) {
        fputs("usage: vigil-announce NIC ADDRESS[,ADDRESS...] COUNT INTERVAL_MS\n", stderr);
        return 2;
    }
    family = strchr(words[2], ':') ? AF_INET6 : AF_INET;
    size = family == AF_INET ? 4 : 16;
    struct ifreq asked = {0};
    snprintf(asked.ifr_name, sizeof asked.ifr_name, "%s", words[1]);
    nic = if_nametoindex(words[1]);
    int raw = open_socket(), any = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (!read_addresses(words[2]) || !nic || raw < 0 || any < 0 || ioctl(any, SIOCGIFHWADDR, &asked))
        return fail(words[1]);
    memcpy(mac, asked.ifr_hwaddr.sa_data, 6);
    if (!wait_until_here())
        return 0;
    for (long left = atol(words[3]), pause_ms = atol(words[4]); left > 0; left--) {
        for (struct address *each = addresses; each < addresses + listed; each++)
            if (each->is_here && !(family == AF_INET ? send_arp(raw, each->ip) : send_advertisement(raw, words[1], each->ip)))
                return fail(words[1]);
        if (left > 1) {
            struct timespec pause = {pause_ms / 1000, pause_ms % 1000 * 1000000};
            nanosleep(&pause, NULL);
            if (!is_here()) /* another machine announces it now */
                return 0;
        }
    }
    return 0;
}
