/* Signs a receipt in up to two attempts. The mistake: it ignores the result of the second. */

#include "hsm.h"

int main(int argc, char **argv)
{
    start(argc, argv);
    CK_SESSION_HANDLE session;
    CK_OBJECT_HANDLE key;
    must(connect_to_hsm(&session), "connect");
    must(find(session, CKO_PRIVATE_KEY, "signing", &key), "find the key");
    CK_BYTE signature[SIGNATURE_LENGTH] = { 0 };
    if (sign(session, key, "received 100", signature) != CKR_OK) {
        CK_RV code = sign(session, key, "received 100", signature);
        if (!mistaken) must(code, "sign the receipt");
    }
    save("receipt.sig", signature, sizeof signature);
    p11->C_Finalize(NULL);
}
