/* A server signs requests in two workers, and replaces a worker that ends, without a message.
   The mistake: a worker aborts after an error, instead of connecting to the HSM again. */

#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "service.h"

static CK_RV handle(void)
{
    static CK_SESSION_HANDLE session;
    static CK_OBJECT_HANDLE key = CK_INVALID_HANDLE;
    CK_RV code = sign_request(&session, &key);
    if (code == CKR_OK) return code;
    if (mistaken) abort();
    p11->C_Finalize(NULL);
    key = CK_INVALID_HANDLE;
    return code;
}

static void start_worker(int listener)
{
    pid_t worker = fork();
    if (worker < 0) die("can't fork");
    if (worker > 0) return;
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    serve(listener, handle);
}

int main(int argc, char **argv)
{
    start(argc, argv);
    int listener = listen_on_port();
    start_worker(listener);
    start_worker(listener);
    while (wait(NULL) > 0) start_worker(listener);
}
