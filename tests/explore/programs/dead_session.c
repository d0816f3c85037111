/* A server signs requests. After an error it connects to the HSM again.
   The mistake: it only logs in again, with the session that it has. */

#include "service.h"

static CK_RV handle(void)
{
    static CK_SESSION_HANDLE session;
    static CK_OBJECT_HANDLE key = CK_INVALID_HANDLE;
    CK_RV code = sign_request(&session, &key);
    if (code == CKR_OK) return code;
    if (mistaken) {
        log_in(session);
    } else {
        p11->C_Finalize(NULL);
        key = CK_INVALID_HANDLE;
    }
    return code;
}

int main(int argc, char **argv)
{
    start(argc, argv);
    serve(listen_on_port(), handle);
}
