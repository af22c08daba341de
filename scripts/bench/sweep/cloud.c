// Preloaded into servers, to simulate a cloud volume and the network between machines.
//
// The file SWEEP_CONTROL has two 64-bit numbers: the microseconds that are added to each sync, and the count of syncs.
// With SWEEP_DETOUR, connections to 127.0.0.1 go to 127.0.0.2, where a proxy delays them.
#define _GNU_SOURCE
#include <fcntl.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static struct { _Atomic uint64_t delay_us, syncs; } *control;

__attribute__((constructor)) static void map_control(void) {
    int file = open(getenv("SWEEP_CONTROL"), O_RDWR);
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (control == MAP_FAILED) abort();
    close(file);
}

// The delay follows the call, so that a sync covers no write that was made during it.
static int delayed(long result) {
    control->syncs++;
    if (result == 0 && control->delay_us > 0) usleep(control->delay_us);
    return result;
}

int fsync(int file) { return delayed(syscall(SYS_fsync, file)); }

int fdatasync(int file) { return delayed(syscall(SYS_fdatasync, file)); }

int connect(int socket, const struct sockaddr *address, socklen_t size) {
    union { struct sockaddr_storage any; struct sockaddr_in v4; struct sockaddr_in6 v6; } to = {0};
    memcpy(&to, address, size < sizeof to ? size : sizeof to);
    // Java connects to IPv4 addresses that are mapped to IPv6.
    uint32_t *host = to.any.ss_family == AF_INET6 ? &to.v6.sin6_addr.s6_addr32[3] : &to.v4.sin_addr.s_addr;
    if (getenv("SWEEP_DETOUR") && *host == htonl(INADDR_LOOPBACK)) *host = htonl(INADDR_LOOPBACK + 1);
    return syscall(SYS_connect, socket, &to, size);
}
