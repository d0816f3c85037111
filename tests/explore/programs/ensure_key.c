/* Creates the key `orders` unless it exists, in up to three attempts.
   The mistake: it doesn't search again after a failed generation, which may have created the key. */

#include "hsm.h"

static CK_RV ensure(CK_SESSION_HANDLE session)
{
    static bool was_missing;
    CK_OBJECT_HANDLE key = CK_INVALID_HANDLE;
    CK_RV code = mistaken && was_missing ? CKR_OK : search(session, CKO_SECRET_KEY, "orders", &key);
    if (code != CKR_OK) return code;
    if (key != CK_INVALID_HANDLE) {
        puts("The key `orders` exists.");
        return CKR_OK;
    }
    was_missing = true;
    if ((code = generate_aes(session, "orders", CK_TRUE, &key)) == CKR_OK) puts("Created the key `orders`.");
    return code;
}

int main(int argc, char **argv)
{
    start(argc, argv);
    for (int attempt = 1; attempt <= 3; attempt++) {
        if (attempt > 1) usleep(50000);
        CK_SESSION_HANDLE session;
        CK_RV code = connect_to_hsm(&session);
        if (code == CKR_OK) code = ensure(session);
        /* This closes the session, too. */
        p11->C_Finalize(NULL);
        if (code == CKR_OK) return 0;
        fprintf(stderr, "attempt %d failed: error %#lx\n", attempt, code);
    }
    die("the key `orders` may not exist");
}
