/* Encrypts a block with a new key, and saves it with that key in wrapped form. It fails at the first error.
   The mistake: the new key is a token key, so it stays in the HSM after an error. */

#include "hsm.h"

int main(int argc, char **argv)
{
    start(argc, argv);
    CK_SESSION_HANDLE session;
    CK_OBJECT_HANDLE master, key;
    must(connect_to_hsm(&session), "connect to the HSM");
    must(find(session, CKO_SECRET_KEY, "storage", &master), "find the key `storage`");
    char label[32];
    snprintf(label, sizeof label, "data-%d", getpid());
    must(generate_aes(session, label, mistaken, &key), "generate a key");

    struct { CK_BYTE key[40], data[16]; } envelope;
    CK_MECHANISM cipher = { CKM_AES_ECB, NULL, 0 }, wrapping = { CKM_AES_KEY_WRAP, NULL, 0 };
    CK_ULONG length = sizeof envelope.data;
    must(p11->C_EncryptInit(session, &cipher, key), "encrypt");
    must(p11->C_Encrypt(session, (CK_BYTE *)"4111111111111111", 16, envelope.data, &length), "encrypt");
    length = sizeof envelope.key;
    must(p11->C_WrapKey(session, &wrapping, master, key, envelope.key, &length), "wrap the key");
    save("envelope.bin", &envelope, sizeof envelope);

    /* The end of the session destroys a session key anyway. */
    CK_RV code = p11->C_DestroyObject(session, key);
    if (mistaken) must(code, "destroy the key");
    p11->C_CloseSession(session);
    p11->C_Finalize(NULL);
    return 0;
}
