/* Signs a payment in up to five attempts, each with a new login and after a longer pause. It says so, and keeps a log.
   The mistake: it tries 500 times, without a pause. */

#include "hsm.h"

static CK_RV attempt(CK_BYTE *signature)
{
    CK_SESSION_HANDLE session = CK_INVALID_HANDLE;
    CK_OBJECT_HANDLE key;
    CK_RV code = connect_to_hsm(&session);
    if (code == CKR_OK) code = find(session, CKO_PRIVATE_KEY, "signing", &key);
    if (code == CKR_OK) code = sign(session, key, "pay 100 to Alice", signature);
    if (session != CK_INVALID_HANDLE) {
        p11->C_Logout(session);
        p11->C_CloseSession(session);
    }
    return code;
}

int main(int argc, char **argv)
{
    start(argc, argv);
    FILE *log = fopen("payments.log", "a");
    if (!log) die("can't open payments.log");
    const int attempts = mistaken ? 500 : 5;
    int pause = mistaken ? 0 : 40;
    for (int number = 1;; number++, pause *= 2) {
        CK_BYTE signature[SIGNATURE_LENGTH];
        CK_RV code = attempt(signature);
        fprintf(log, "%ld [%d] attempt %d: result %#lx\n", (long)time(NULL), getpid(), number, code);
        if (code == CKR_OK) {
            print_hex("signature", signature, sizeof signature);
            break;
        }
        if (number == attempts) must(code, "sign the payment");
        printf("The HSM failed with error %#lx; trying again in %d ms\n", code, pause);
        usleep(pause * 1000);
    }
    p11->C_Finalize(NULL);
    return fclose(log) != 0;
}
