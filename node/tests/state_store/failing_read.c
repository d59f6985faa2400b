/* A preloaded library that lets one call of pread64 fail with EIO. The variable FAILING_READ has its number, from 1. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

static atomic_int reads;

ssize_t pread64(int file, void *buffer, size_t length, off64_t offset) {
    ssize_t (*next)(int, void *, size_t, off64_t) = dlsym(RTLD_NEXT, "pread64");
    if (++reads == atoi(getenv("FAILING_READ"))) {
        errno = EIO;
        return -1;
    }
    return next(file, buffer, length, offset);
}
