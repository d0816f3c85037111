/* Signs contract.txt in parts. After an error it begins again once, with a new session.
   The mistake: it doesn't go back to the beginning of the file, so it signs only the rest. */

#include "hsm.h"

static CK_RV sign_file(CK_SESSION_HANDLE session, FILE *file, CK_BYTE *signature)
{
    CK_MECHANISM mechanism = { CKM_ECDSA_SHA256, NULL, 0 };
    CK_OBJECT_HANDLE key;
    CK_RV code = find(session, CKO_PRIVATE_KEY, "signing", &key);
    if (code == CKR_OK) code = p11->C_SignInit(session, &mechanism, key);
    CK_BYTE part[4096];
    for (size_t length; code == CKR_OK && (length = fread(part, 1, sizeof part, file)) > 0;)
        code = p11->C_SignUpdate(session, part, length);
    if (ferror(file)) die("can't read contract.txt");
    CK_ULONG length = SIGNATURE_LENGTH;
    return code == CKR_OK ? p11->C_SignFinal(session, signature, &length) : code;
}

static CK_RV attempt(FILE *file, CK_BYTE *signature)
{
    CK_SESSION_HANDLE session = CK_INVALID_HANDLE;
    CK_RV code = connect_to_hsm(&session);
    if (code == CKR_OK) code = sign_file(session, file, signature);
    if (session != CK_INVALID_HANDLE) p11->C_CloseSession(session);
    return code;
}

int main(int argc, char **argv)
{
    start(argc, argv);
    FILE *file = fopen("contract.txt", "rb");
    if (!file) die("can't open contract.txt");
    CK_BYTE signature[SIGNATURE_LENGTH];
    if (attempt(file, signature) != CKR_OK) {
        if (!mistaken) rewind(file);
        must(attempt(file, signature), "sign contract.txt");
    }
    save("contract.sig", signature, sizeof signature);
    p11->C_Finalize(NULL);
    return 0;
}
