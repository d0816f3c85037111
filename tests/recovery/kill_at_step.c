/* Kills the daemon before step KILL_AT of the commands that it carries out, once the file KILL_ARMED exists.
 * A step is a call that flushes, renames or removes a file. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

static _Atomic int steps;

static void step(void) {
    char thread[16] = "";
    prctl(PR_GET_NAME, thread);
    if (strcmp(thread, "command") == 0 && access(getenv("KILL_ARMED"), F_OK) == 0 &&
        ++steps == atoi(getenv("KILL_AT")))
        raise(SIGKILL);
}

/* The flush of a directory only follows another step, and the death of a process can't undo what it flushes. */
static int is_regular(int file) {
    struct stat found;
    return fstat(file, &found) == 0 && S_ISREG(found.st_mode);
}

#define STEP(name, parameters, arguments, counts)                     \
    int name parameters {                                             \
        if (counts)                                                   \
            step();                                                   \
        return ((int(*) parameters)dlsym(RTLD_NEXT, #name))arguments; \
    }

STEP(fsync, (int file), (file), is_regular(file))
STEP(fdatasync, (int file), (file), is_regular(file))
STEP(rename, (const char *from, const char *to), (from, to), access(from, F_OK) == 0)
STEP(unlink, (const char *path), (path), access(path, F_OK) == 0)
