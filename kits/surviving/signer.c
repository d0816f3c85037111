/* Signs a file with the P-256 key `signing`, and survives failures of the HSM. docs/guides/surviving-hsm-failures.md explains it.

   cc -I/usr/include/p11-kit-1 -o signer signer.c -ldl
   PKCS11_MODULE=... PKCS11_TOKEN_LABEL=... PKCS11_PIN=... ./signer FILE SIGNATURE */

#include <dlfcn.h>
#include <err.h>
#include <fcntl.h>
#include <p11-kit/pkcs11.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ATTEMPTS 6
#define DEADLINE_SECONDS 12

#define TRY(call) do { CK_RV code = (call); if (code != CKR_OK) return code; } while (0)

static CK_FUNCTION_LIST *p11;
static char *pin, *token_label;
static CK_SESSION_HANDLE session;
static CK_OBJECT_HANDLE key = CK_INVALID_HANDLE;

static CK_RV find_key(char *label)
{
    CK_OBJECT_CLASS class = CKO_PRIVATE_KEY;
    CK_ATTRIBUTE template[] = { { CKA_CLASS, &class, sizeof class }, { CKA_LABEL, label, strlen(label) } };
    CK_ULONG count;
    TRY(p11->C_FindObjectsInit(session, template, 2));
    TRY(p11->C_FindObjects(session, &key, 1, &count));
    TRY(p11->C_FindObjectsFinal(session));
    return count == 1 ? CKR_OK : CKR_KEY_NEEDED;
}

static CK_RV find_token(CK_SLOT_ID *slot)
{
    CK_SLOT_ID slots[256];
    CK_ULONG count = 256;
    char padded[33];
    snprintf(padded, sizeof padded, "%-32s", token_label);
    TRY(p11->C_GetSlotList(CK_TRUE, slots, &count));

    for (CK_ULONG at = 0; at < count; at++) {
        CK_TOKEN_INFO token;
        *slot = slots[at];
        if (p11->C_GetTokenInfo(*slot, &token) != CKR_OK) continue;
        if (memcmp(token.label, padded, 32) == 0) return CKR_OK;
    }
    return CKR_TOKEN_NOT_PRESENT;
}

static CK_RV connect_to_hsm(void)
{
    CK_SLOT_ID slot;
    TRY(p11->C_Initialize(NULL));
    TRY(find_token(&slot));
    TRY(p11->C_OpenSession(slot, CKF_SERIAL_SESSION, NULL, NULL, &session));
    TRY(p11->C_Login(session, CKU_USER, (CK_BYTE *)pin, strlen(pin)));
    return find_key("signing");
}

static void disconnect(void)
{
    p11->C_Finalize(NULL);
    key = CK_INVALID_HANDLE;
}

static CK_RV sign_once(CK_BYTE *data, CK_ULONG length, CK_BYTE *signature, CK_ULONG *signature_length)
{
    CK_MECHANISM mechanism = { CKM_ECDSA_SHA256, NULL, 0 };
    if (key == CK_INVALID_HANDLE) TRY(connect_to_hsm());
    TRY(p11->C_SignInit(session, &mechanism, key));
    return p11->C_Sign(session, data, length, signature, signature_length);
}

static CK_RV sign(CK_BYTE *data, CK_ULONG length, CK_BYTE *signature, CK_ULONG *signature_length)
{
    const CK_ULONG capacity = *signature_length;
    for (int attempt = 1, pause_ms = 50;; attempt++, pause_ms *= 2) {
        *signature_length = capacity;
        CK_RV code = sign_once(data, length, signature, signature_length);
        if (code == CKR_OK) return code;
        disconnect();
        if (attempt == ATTEMPTS || code == CKR_PIN_INCORRECT || code == CKR_PIN_LOCKED) return code;
        usleep((pause_ms + random() % pause_ms) * 1000);
    }
}

static void save(const char *path, const CK_BYTE *data, size_t length)
{
    char temporary[strlen(path) + 16];
    snprintf(temporary, sizeof temporary, "%s.%d", path, getpid());
    int file = open(temporary, O_WRONLY | O_CREAT | O_EXCL, 0666);
    if (file < 0) err(1, "can't create %s", temporary);
    bool is_written = write(file, data, length) == (ssize_t)length && fsync(file) == 0;
    if (close(file) == 0 && is_written && rename(temporary, path) == 0) return;
    warn("can't write %s", path);
    unlink(temporary);
    exit(1);
}

int main(int argc, char **argv)
{
    const char *path = getenv("PKCS11_MODULE");
    token_label = getenv("PKCS11_TOKEN_LABEL");
    pin = getenv("PKCS11_PIN");
    if (argc != 3 || !path || !token_label || !pin)
        errx(1, "usage: PKCS11_MODULE=... PKCS11_TOKEN_LABEL=... PKCS11_PIN=... signer FILE SIGNATURE");
    void *module = dlopen(path, RTLD_NOW);
    if (!module) errx(1, "%s", dlerror());
    CK_C_GetFunctionList get_functions = (CK_C_GetFunctionList)dlsym(module, "C_GetFunctionList");
    if (!get_functions || get_functions(&p11) != CKR_OK) errx(1, "%s is no PKCS#11 module", path);
    srandom(getpid());

    CK_BYTE data[16000], signature[64];
    FILE *file = fopen(argv[1], "rb");
    if (!file) err(1, "can't open %s", argv[1]);
    CK_ULONG length = fread(data, 1, sizeof data, file), signature_length = sizeof signature;
    if (!feof(file)) errx(1, "%s must be a file of less than %zu bytes", argv[1], sizeof data);
    fclose(file);

    alarm(DEADLINE_SECONDS); /* SIGALRM ends the process. */
    CK_RV code = sign(data, length, signature, &signature_length);
    if (code != CKR_OK) errx(1, "can't sign %s: error %#lx", argv[1], code);
    disconnect();
    alarm(0);
    save(argv[2], signature, signature_length);
}
