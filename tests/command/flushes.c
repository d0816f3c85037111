/* Appends a line to the file FLUSH_LOG for each flush, with the path of what is flushed. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void note(int file) {
    char link[32], line[PATH_MAX];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t len = readlink(link, line, sizeof line - 1);
    int log = open(getenv("FLUSH_LOG"), O_WRONLY | O_APPEND | O_CLOEXEC);
    if (len < 0 || log < 0)
        abort();

    line[len++] = '\n';
    if (write(log, line, len) != len)
        abort();
    close(log);
}

#define FLUSH(name, parameters, arguments)                            \
    int name parameters {                                             \
        note(file);                                                   \
        return ((int(*) parameters)dlsym(RTLD_NEXT, #name))arguments; \
    }

FLUSH(fsync, (int file), (file))
FLUSH(fdatasync, (int file), (file))
FLUSH(syncfs, (int file), (file))
FLUSH(sync_file_range, (int file, off64_t from, off64_t len, unsigned flags), (file, from, len, flags))
