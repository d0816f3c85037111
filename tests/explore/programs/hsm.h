/* What the programs in C share. Their first argument is `correct` or `mistaken`, and each has one place that asks for it. */

#ifndef HSM_H
#define HSM_H

#include <dlfcn.h>
#include <p11-kit/pkcs11.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define SIGNATURE_LENGTH 64

static CK_FUNCTION_LIST *p11;
static bool mistaken;

static inline void die(const char *why)
{
    fprintf(stderr, "%s\n", why);
    exit(1);
}

static inline void must(CK_RV code, const char *what)
{
    if (code == CKR_OK) return;
    fprintf(stderr, "can't %s: error %#lx\n", what, code);
    exit(1);
}

/* Reads the argument, and loads the module. */
static inline void start(int argc, char **argv)
{
    if (argc < 2 || (strcmp(argv[1], "correct") && strcmp(argv[1], "mistaken"))) die("say `correct` or `mistaken`");
    mistaken = strcmp(argv[1], "mistaken") == 0;
    if (!getenv("PKCS11_MODULE") || !getenv("PKCS11_PIN")) die("set PKCS11_MODULE and PKCS11_PIN");
    void *module = dlopen(getenv("PKCS11_MODULE"), RTLD_NOW);
    if (!module) die(dlerror());
    CK_C_GetFunctionList get_functions = (CK_C_GetFunctionList)dlsym(module, "C_GetFunctionList");
    if (!get_functions) die(dlerror());
    must(get_functions(&p11), "load the module");
}

static inline CK_RV initialize(CK_SLOT_ID *slot)
{
    CK_C_INITIALIZE_ARGS arguments = { .flags = CKF_OS_LOCKING_OK };
    CK_RV code = p11->C_Initialize(&arguments);
    if (code != CKR_OK && code != CKR_CRYPTOKI_ALREADY_INITIALIZED) return code;
    CK_SLOT_ID slots[8];
    CK_ULONG count = COUNT(slots);
    if ((code = p11->C_GetSlotList(CK_TRUE, slots, &count)) != CKR_OK) return code;
    if (count == 0) return CKR_TOKEN_NOT_PRESENT;
    *slot = slots[0];
    return CKR_OK;
}

static inline CK_RV open_session(CK_SLOT_ID slot, CK_SESSION_HANDLE *session)
{
    return p11->C_OpenSession(slot, CKF_SERIAL_SESSION | CKF_RW_SESSION, NULL, NULL, session);
}

static inline CK_RV log_in(CK_SESSION_HANDLE session)
{
    char *pin = getenv("PKCS11_PIN");
    CK_RV code = p11->C_Login(session, CKU_USER, (CK_BYTE *)pin, strlen(pin));
    return code == CKR_USER_ALREADY_LOGGED_IN ? CKR_OK : code;
}

/* Does all that is needed for a session with a login. */
static inline CK_RV connect_to_hsm(CK_SESSION_HANDLE *session)
{
    CK_SLOT_ID slot;
    CK_RV code = initialize(&slot);
    if (code == CKR_OK) code = open_session(slot, session);
    return code == CKR_OK ? log_in(*session) : code;
}

/* Sets `key` to CK_INVALID_HANDLE if there is no such key. */
static inline CK_RV search(CK_SESSION_HANDLE session, CK_OBJECT_CLASS class, char *label, CK_OBJECT_HANDLE *key)
{
    CK_ATTRIBUTE template[] = { { CKA_CLASS, &class, sizeof class }, { CKA_LABEL, label, strlen(label) } };
    CK_RV code = p11->C_FindObjectsInit(session, template, COUNT(template));
    if (code != CKR_OK) return code;
    CK_ULONG count = 0;
    code = p11->C_FindObjects(session, key, 1, &count);
    CK_RV ended = p11->C_FindObjectsFinal(session);
    if (count == 0) *key = CK_INVALID_HANDLE;
    return code == CKR_OK ? ended : code;
}

/* Finds a key that must exist. */
static inline CK_RV find(CK_SESSION_HANDLE session, CK_OBJECT_CLASS class, char *label, CK_OBJECT_HANDLE *key)
{
    CK_RV code = search(session, class, label, key);
    return code == CKR_OK && *key == CK_INVALID_HANDLE ? CKR_KEY_NEEDED : code;
}

static inline CK_RV sign(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE key, const char *text, CK_BYTE *signature)
{
    CK_MECHANISM mechanism = { CKM_ECDSA_SHA256, NULL, 0 };
    CK_ULONG length = SIGNATURE_LENGTH;
    CK_RV code = p11->C_SignInit(session, &mechanism, key);
    return code == CKR_OK ? p11->C_Sign(session, (CK_BYTE *)text, strlen(text), signature, &length) : code;
}

static inline CK_RV generate_aes(CK_SESSION_HANDLE session, char *label, CK_BBOOL token, CK_OBJECT_HANDLE *key)
{
    CK_MECHANISM mechanism = { CKM_AES_KEY_GEN, NULL, 0 };
    CK_ULONG length = 32;
    CK_BBOOL yes = CK_TRUE;
    CK_ATTRIBUTE template[] = {
        { CKA_LABEL, label, strlen(label) }, { CKA_TOKEN, &token, 1 }, { CKA_VALUE_LEN, &length, sizeof length },
        { CKA_ENCRYPT, &yes, 1 }, { CKA_EXTRACTABLE, &yes, 1 },
    };
    return p11->C_GenerateKey(session, &mechanism, template, COUNT(template), key);
}

/* Writes a file completely or not at all. */
static inline void save(const char *path, const void *data, size_t length)
{
    char temporary[256];
    snprintf(temporary, sizeof temporary, "%s.%d", path, getpid());
    FILE *file = fopen(temporary, "wb");
    if (file && fwrite(data, 1, length, file) == length && fclose(file) == 0 && rename(temporary, path) == 0) return;
    perror(path);
    unlink(temporary);
    exit(1);
}

static inline void print_hex(const char *name, const CK_BYTE *data, size_t length)
{
    printf("%s: ", name);
    for (size_t at = 0; at < length; at++) printf("%02x", data[at]);
    putchar('\n');
}

static inline double milliseconds(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

#endif
