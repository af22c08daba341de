// Preloaded into a node. Syncs of the files in a directory fail while it has the file `syncs-fail`, and hang while it has `syncs-hang`.
#define _GNU_SOURCE
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

static int has_marker(int fd, const char *name) {
    char path[PATH_MAX], target[PATH_MAX] = "";
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    if (readlink(path, target, sizeof target - 1) < 0) return 0;
    snprintf(path, sizeof path, "%s/%s", dirname(target), name);
    return access(path, F_OK) == 0;
}

int fdatasync(int fd) {
    while (has_marker(fd, "syncs-hang")) usleep(20000);
    if (!has_marker(fd, "syncs-fail")) return syscall(SYS_fdatasync, fd);
    errno = EIO;
    return -1;
}
