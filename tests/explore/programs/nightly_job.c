/* Signs a report. The mistake: it takes CKR_SESSION_COUNT to mean that another instance does the work. */

#include "hsm.h"

int main(int argc, char **argv)
{
    start(argc, argv);
    CK_SESSION_HANDLE session;
    CK_RV code = connect_to_hsm(&session);
    if (mistaken && code == CKR_SESSION_COUNT) return 0;
    must(code, "connect");
    CK_OBJECT_HANDLE key;
    CK_BYTE signature[SIGNATURE_LENGTH];
    must(find(session, CKO_PRIVATE_KEY, "signing", &key), "find the key");
    must(sign(session, key, "all is well", signature), "sign the report");
    save("report.sig", signature, sizeof signature);
    p11->C_Finalize(NULL);
}
