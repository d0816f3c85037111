/* Signs files with the key `documents`, and prints a receipt with a random serial number.

   cc -I/usr/include/p11-kit-1 -o sign sign.c
   ./sign FILE...     writes FILE.sig; PKCS11_MODULE and PKCS11_PIN name the HSM */

#include <dlfcn.h>
#include <err.h>
#include <p11-kit/pkcs11.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct signature { CK_BYTE bytes[64]; CK_ULONG length; };

static CK_FUNCTION_LIST *p11;

static void must(CK_RV code, const char *what)
{
    if (code != CKR_OK) errx(1, "can't %s: error %#lx", what, code);
}

static CK_SESSION_HANDLE log_in(const char *path, char *pin)
{
    void *module = dlopen(path, RTLD_NOW);
    CK_C_GetFunctionList get_functions = module ? (CK_C_GetFunctionList)dlsym(module, "C_GetFunctionList") : NULL;
    if (!get_functions) errx(1, "%s", dlerror());
    must(get_functions(&p11), "load the module");
    must(p11->C_Initialize(NULL), "initialize the module");

    CK_SLOT_ID slots[16];
    CK_ULONG count = 16;
    must(p11->C_GetSlotList(CK_TRUE, slots, &count), "list the tokens");
    if (count == 0) errx(1, "there is no token");

    /* A busy HSM can refuse a session. */
    CK_SESSION_HANDLE session;
    CK_RV code;
    for (int attempt = 1; attempt <= 1000; attempt++) {
        code = p11->C_OpenSession(slots[0], CKF_SERIAL_SESSION | CKF_RW_SESSION, NULL, NULL, &session);
        if (code == CKR_OK) break;
    }
    must(code, "open a session");
    must(p11->C_Login(session, CKU_USER, (CK_BYTE *)pin, strlen(pin)), "log in");
    return session;
}

static CK_OBJECT_HANDLE find_key(CK_SESSION_HANDLE session, char *label)
{
    CK_OBJECT_CLASS class = CKO_PRIVATE_KEY;
    CK_ATTRIBUTE template[] = { { CKA_CLASS, &class, sizeof class }, { CKA_LABEL, label, strlen(label) } };
    CK_OBJECT_HANDLE key;
    CK_ULONG count;
    must(p11->C_FindObjectsInit(session, template, 2), "search");
    must(p11->C_FindObjects(session, &key, 1, &count), "search");
    must(p11->C_FindObjectsFinal(session), "search");
    if (count == 0) errx(1, "there is no key `%s`", label);
    return key;
}

static struct signature *sign(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE key, const char *name)
{
    static CK_BYTE data[1 << 16];
    FILE *file = fopen(name, "rb");
    if (!file) err(1, "%s", name);
    size_t length = fread(data, 1, sizeof data, file);
    if (!feof(file)) errx(1, "%s is unreadable or too long", name);
    fclose(file);

    static struct signature signature;
    signature.length = sizeof signature.bytes;
    CK_MECHANISM mechanism = { CKM_ECDSA_SHA256, NULL, 0 };
    must(p11->C_SignInit(session, &mechanism, key), "begin to sign");
    return p11->C_Sign(session, data, length, signature.bytes, &signature.length) == CKR_OK ? &signature : NULL;
}

static void save(const char *name, struct signature signature)
{
    char path[4096];
    snprintf(path, sizeof path, "%s.sig", name);
    FILE *file = fopen(path, "wb");
    if (!file || fwrite(signature.bytes, signature.length, 1, file) != 1 || fclose(file) != 0) err(1, "%s", path);
}

int main(int argc, char **argv)
{
    char *module = getenv("PKCS11_MODULE"), *pin = getenv("PKCS11_PIN");
    if (argc < 2 || !module || !pin) errx(1, "usage: PKCS11_MODULE=... PKCS11_PIN=... sign FILE...");
    CK_SESSION_HANDLE session = log_in(module, pin);
    CK_OBJECT_HANDLE key = find_key(session, "documents");

    unsigned long long serial;
    p11->C_GenerateRandom(session, (CK_BYTE *)&serial, sizeof serial);
    printf("Receipt %016llx\n", serial);

    for (int at = 1; at < argc; at++) {
        struct signature *signature = sign(session, key, argv[at]);
        save(argv[at], *signature);
        printf("Signed %s\n", argv[at]);
    }
    p11->C_Finalize(NULL);
    return 0;
}
