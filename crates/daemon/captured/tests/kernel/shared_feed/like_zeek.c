/* Makes the calls of Zeek's packet source, and prints a line for each packet: its time, its number and the statistics. */
#include <pcap/pcap.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(condition) if (!(condition)) { fprintf(stderr, "failed: %s\n", #condition); exit(1); }

int main(void) {
    char error[PCAP_ERRBUF_SIZE];
    struct bpf_program filter;
    pcap_t *pcap = pcap_create("trawl0", error);
    CHECK(pcap);
    CHECK(!pcap_set_snaplen(pcap, 9216) && !pcap_set_promisc(pcap, 1) && !pcap_set_timeout(pcap, 1));
    CHECK(!pcap_set_buffer_size(pcap, 128 << 20) && !pcap_activate(pcap) && !pcap_setnonblock(pcap, 1, error));
    CHECK(pcap_datalink(pcap) == DLT_EN10MB);
    CHECK(!pcap_compile(pcap, &filter, "ip or not ip", 1, 0xffffff00) && !pcap_setfilter(pcap, &filter));
    pcap_freecode(&filter);
    struct pollfd readable = {pcap_get_selectable_fd(pcap), POLLIN, 0};
    /* It sleeps without a time limit before every read, so a missed wake-up stops it. */
    for (unsigned long empty_reads = 0; poll(&readable, 1, -1) == 1;) {
        struct pcap_pkthdr *header;
        struct pcap_stat statistics;
        const unsigned char *data;
        int result = pcap_next_ex(pcap, &header, &data);
        CHECK(result >= 0 && !pcap_stats(pcap, &statistics));
        if (result == 0) {
            empty_reads++;
            continue;
        }
        printf("%ld%06ld %d %u %lu\n", (long)header->ts.tv_sec, (long)header->ts.tv_usec, data[44] << 8 | data[45],
               statistics.ps_recv, empty_reads);
        fflush(stdout);
        memset(header, 0xff, sizeof *header);
    }
    return 1;
}
