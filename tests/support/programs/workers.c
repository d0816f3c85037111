/* Forks workers as servers do: without the log's variables, and without the right to open its file. The tests
   look for the failed calls of C_Logout in the log or the recording. */

#define _GNU_SOURCE
#include "p11.h"

#include <fcntl.h>
#include <grp.h>
#include <sys/stat.h>

enum { FIRST_DESCRIPTOR = 3, LAST_DESCRIPTOR = 40 };

/* The file of the log or the recording. */
static const char *output;

static void fail_twice(void)
{
    for (int i = 0; i < 2; i++) EXPECT(C_Logout(0), CKR_SESSION_HANDLE_INVALID);
}

static void initialize_again_without_variables(void)
{
    unsetenv("STRONGROOM_LOG");
    unsetenv("STRONGROOM_LOG_FILE");
    unsetenv("STRONGROOM_TRACE");
    OK(C_Finalize(NULL));
    OK(C_Initialize(NULL));
}

/* An ordinary user can't become another one, and gives up the permission instead. */
static void drop_privileges(void)
{
    if (geteuid() == 0) {
        if (setgroups(0, NULL) || setgid(65534) || setuid(65534)) FAIL("can't become nobody");
    } else if (chmod(output, 0400)) {
        FAIL("the parent hasn't created %s", output);
    }
    if (open(output, O_WRONLY) >= 0) FAIL("the worker can open %s, so this shows nothing", output);
}

static void work(void)
{
    initialize_again_without_variables();
    fail_twice();
}

static void work_unprivileged(void)
{
    drop_privileges();
    work();
}

static void work_with_own_level(void)
{
    setenv("STRONGROOM_LOG", "off", 1);
    OK(C_Finalize(NULL));
    OK(C_Initialize(NULL));
    fail_twice();
}

/* Opens the output file under all low numbers. Only their flags distinguish these descriptors from the one
   that the module had. */
static void work_with_reused_descriptors(void)
{
    close_range(FIRST_DESCRIPTOR, ~0U, 0);
    for (int number = FIRST_DESCRIPTOR; number <= LAST_DESCRIPTOR; number++) {
        EXPECT(open(output, O_WRONLY | O_APPEND), number);
    }

    work_unprivileged();

    for (int number = FIRST_DESCRIPTOR; number <= LAST_DESCRIPTOR; number++) {
        if (fcntl(number, F_GETFD) < 0) FAIL("descriptor %d of the application was closed", number);
    }
}

static void worker(void) { in_child(work); }
static void unprivileged_worker(void) { in_child(work_unprivileged); }
static void worker_with_own_level(void) { in_child(work_with_own_level); }
static void worker_with_reused_descriptors(void) { in_child(work_with_reused_descriptors); }

/* The module's new descriptor gets the number of its old one. */
static void worker_after_closed_descriptors(void)
{
    for (int i = 0; i < 2; i++) {
        OK(C_Finalize(NULL));
        close_range(FIRST_DESCRIPTOR, ~0U, 0);
        OK(C_Initialize(NULL));
    }
    unprivileged_worker();
}

int main(int argc, char **argv)
{
    static const struct scenario scenarios[] = {
        { "failures", fail_twice },
        { "no_worker", work },
        { "worker", worker },
        { "unprivileged_worker", unprivileged_worker },
        { "worker_with_own_level", worker_with_own_level },
        { "worker_with_reused_descriptors", worker_with_reused_descriptors },
        { "worker_after_closed_descriptors", worker_after_closed_descriptors },
        { NULL, NULL },
    };
    output = getenv("OUTPUT");
    load();
    OK(C_Initialize(NULL));
    return play(scenarios, argc, argv);
}
