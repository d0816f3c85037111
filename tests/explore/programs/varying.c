/* Makes other calls each time, in another order, and fails at the first error. It has no mistake. */

#include "hsm.h"

int main(int argc, char **argv)
{
    start(argc, argv);
    CK_SESSION_HANDLE session;
    CK_OBJECT_HANDLE key;
    must(connect_to_hsm(&session), "connect to the HSM");
    must(find(session, CKO_PRIVATE_KEY, "signing", &key), "find the key");
    srand(getpid() ^ time(NULL));
    for (int left = 30 + rand() % 30; left > 0; left--) {
        CK_BYTE result[SIGNATURE_LENGTH];
        CK_SESSION_INFO state;
        switch (rand() % 3) {
        case 0:
            must(sign(session, key, "a request", result), "sign");
            print_hex("signature", result, 8);
            break;
        case 1:
            must(p11->C_GenerateRandom(session, result, 8), "get random bytes");
            print_hex("nonce", result, 8);
            break;
        default:
            must(p11->C_GetSessionInfo(session, &state), "ask for the session's state");
            puts("healthy");
        }
    }
    p11->C_Finalize(NULL);
    return 0;
}
