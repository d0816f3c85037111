/* A server loads its key at its start. After an error, it reconnects every five seconds.
   Two mistakes: it keeps running without its key, and it never reconnects. */

#include "service.h"

static CK_SESSION_HANDLE session;
static CK_OBJECT_HANDLE key = CK_INVALID_HANDLE;

static void load_key(void)
{
    if (connect_to_hsm(&session) != CKR_OK || find(session, CKO_PRIVATE_KEY, "signing", &key) != CKR_OK)
        key = CK_INVALID_HANDLE;
}

static CK_RV handle(void)
{
    static double due;
    if (due && milliseconds() > due && !mistaken) {
        due = 0;
        p11->C_Finalize(NULL);
        load_key();
    }
    CK_BYTE signature[SIGNATURE_LENGTH];
    CK_RV code = key == CK_INVALID_HANDLE ? CKR_KEY_NEEDED : sign(session, key, "a request", signature);
    if (code != CKR_OK && !due) due = milliseconds() + 5000;
    return code;
}

int main(int argc, char **argv)
{
    start(argc, argv);
    load_key();
    serve(listen_on_port(), handle);
}
