// For LD_PRELOAD: each fsync and fdatasync takes at least SYNC_MICROS microseconds, as on a network disk.
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int sync_slowly(long call, int file) {
    struct timespec end;
    clock_gettime(CLOCK_MONOTONIC, &end);
    long nanos = end.tv_nsec + 1000 * atol(getenv("SYNC_MICROS"));
    end.tv_sec += nanos / 1000000000;
    end.tv_nsec = nanos % 1000000000;
    int result = syscall(call, file);
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR) {}
    return result;
}

int fsync(int file) { return sync_slowly(SYS_fsync, file); }

int fdatasync(int file) { return sync_slowly(SYS_fdatasync, file); }
