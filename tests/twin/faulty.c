/* A PKCS#11 module that forwards to another one, logs the calls, and misbehaves as its environment says:
 *
 *   FAULTY_MODULE      the real module
 *   FAULTY_LOG         a file that gets a line "PID EVENT" for each event
 *   FAULTY_AT          events, with spaces between them
 *   FAULTY_DO          what happens at those: crash, exit, hang (until SIGUSR1), or a return code
 *   FAULTY_ONCE        a file: the fault happens only if it exists, and removes it
 *   FAULTY_MECHANISMS  the numbers of the only mechanisms that the token lists, and accepts for keys
 *   FAULTY_FLAGS       more flags of the token
 *   FAULTY_PAD         the PIN that is typed on the PIN pad
 *   FAULTY_PRINT       each event prints to both standard streams
 *   FAULTY_STORE       all objects are token objects
 *   FAULTY_FIND_ALL    searches ignore their templates
 *   FAULTY_QUIRKS      some of these words:
 *       pair           deleting half of a pair deletes the other, whose handle then means a foreign key
 *       shared-login   another application has logged in
 *       short-labels   labels are cut to 16 bytes
 *       keeps          C_DestroyObject succeeds, and deletes nothing
 *       no-large-aes   there is no space for a key of 32 bytes
 *       short-ids      IDs have at most 8 bytes
 *       hmac-types     no key has the type CKK_GENERIC_SECRET
 *       short-gcm      CK_GCM_PARAMS must lack ulIvBits
 *
 * Events are the names of functions, and load, officer, pin, pad, login-failed, created, stored (a token
 * object was created), unlabeled (neither its label nor its ID is the probe's), freed (by the quirk pair), and
 * foreign:FUNCTION, for a use of an object whose CKA_ID is "foreign". */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <p11-kit/pkcs11.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

/* The functions of version 3.2, in order. The header may only know 2.40. */
#define FUNCTIONS(F)                                                                                         \
    F(Initialize) F(Finalize) F(GetInfo) F(GetFunctionList) F(GetSlotList) F(GetSlotInfo) F(GetTokenInfo)    \
    F(GetMechanismList) F(GetMechanismInfo) F(InitToken) F(InitPIN) F(SetPIN) F(OpenSession) F(CloseSession) \
    F(CloseAllSessions) F(GetSessionInfo) F(GetOperationState) F(SetOperationState) F(Login) F(Logout)       \
    F(CreateObject) F(CopyObject) F(DestroyObject) F(GetObjectSize) F(GetAttributeValue)                     \
    F(SetAttributeValue) F(FindObjectsInit) F(FindObjects) F(FindObjectsFinal) F(EncryptInit) F(Encrypt)     \
    F(EncryptUpdate) F(EncryptFinal) F(DecryptInit) F(Decrypt) F(DecryptUpdate) F(DecryptFinal)              \
    F(DigestInit) F(Digest) F(DigestUpdate) F(DigestKey) F(DigestFinal) F(SignInit) F(Sign) F(SignUpdate)    \
    F(SignFinal) F(SignRecoverInit) F(SignRecover) F(VerifyInit) F(Verify) F(VerifyUpdate) F(VerifyFinal)    \
    F(VerifyRecoverInit) F(VerifyRecover) F(DigestEncryptUpdate) F(DecryptDigestUpdate) F(SignEncryptUpdate) \
    F(DecryptVerifyUpdate) F(GenerateKey) F(GenerateKeyPair) F(WrapKey) F(UnwrapKey) F(DeriveKey)            \
    F(SeedRandom) F(GenerateRandom) F(GetFunctionStatus) F(CancelFunction) F(WaitForSlotEvent)               \
    F(GetInterfaceList) F(GetInterface) F(LoginUser) F(SessionCancel) F(MessageEncryptInit)                  \
    F(EncryptMessage) F(EncryptMessageBegin) F(EncryptMessageNext) F(MessageEncryptFinal)                    \
    F(MessageDecryptInit) F(DecryptMessage) F(DecryptMessageBegin) F(DecryptMessageNext)                     \
    F(MessageDecryptFinal) F(MessageSignInit) F(SignMessage) F(SignMessageBegin) F(SignMessageNext)          \
    F(MessageSignFinal) F(MessageVerifyInit) F(VerifyMessage) F(VerifyMessageBegin) F(VerifyMessageNext)     \
    F(MessageVerifyFinal) F(EncapsulateKey) F(DecapsulateKey) F(VerifySignatureInit) F(VerifySignature)      \
    F(VerifySignatureUpdate) F(VerifySignatureFinal) F(GetSessionValidationFlags) F(AsyncComplete)           \
    F(AsyncGetID) F(AsyncJoin) F(WrapKeyAuthenticated) F(UnwrapKeyAuthenticated)

#define NUMBER(name) name,
enum { FUNCTIONS(NUMBER) COUNT };
enum { MAX_ATTRIBUTES = 100, MAX_MECHANISMS = 1000, MAX_WAIT_SECONDS = 300 };

/* Each argument is a word and the caller removes it from the stack, so one type serves all functions. */
typedef CK_ULONG Word;
#define WORDS Word a, Word b, Word c, Word d, Word e, Word f, Word g, Word h, Word i, Word j
typedef struct {
    CK_VERSION version;
    CK_RV (*functions[COUNT])(WORDS);
} Table;
typedef struct {
    const char *name;
    Table *table;
    CK_FLAGS flags;
} Interface;

/* The positions of arguments: objects that a function uses, templates of new ones, and their handles. */
static const struct {
    int used[2], templates[2], created[2];
} POSITIONS[COUNT] = {
    [CreateObject] = {{0}, {1}, {3}},   [CopyObject] = {{1}, {2}, {4}},
    [GenerateKey] = {{0}, {2}, {4}},    [GenerateKeyPair] = {{0}, {2, 4}, {6, 7}},
    [UnwrapKey] = {{2}, {5}, {7}},      [DeriveKey] = {{2}, {3}, {5}},
    [EncapsulateKey] = {{2}, {3}, {7}}, [DecapsulateKey] = {{2}, {3}, {7}},
    [DestroyObject].used = {1},         [SetAttributeValue].used = {1},
    [DigestKey].used = {1},             [WrapKey].used = {2, 3},
    [EncryptInit].used = {2},           [DecryptInit].used = {2},
    [SignInit].used = {2},              [VerifyInit].used = {2},
    [SignRecoverInit].used = {2},       [VerifyRecoverInit].used = {2},
    [MessageEncryptInit].used = {2},    [MessageDecryptInit].used = {2},
    [MessageSignInit].used = {2},       [MessageVerifyInit].used = {2},
    [VerifySignatureInit].used = {2},   [WrapKeyAuthenticated].used = {2, 3},
    [UnwrapKeyAuthenticated] = {{2}, {5}, {9}},
};

static const char PREFIX[] = "strongroom-probe-";
static Table *real;
static int log_file;
static volatile sig_atomic_t resumed;

static bool lists(const char *variable, const char *word) {
    char all[1000], one[100];
    snprintf(all, sizeof all, " %s ", getenv(variable) ? getenv(variable) : "");
    snprintf(one, sizeof one, " %s ", word);
    return strstr(all, one);
}

static void resume(int number) { resumed = number; }

/* Logs an event, and returns the code of its fault. */
static CK_RV event(const char *name) {
    dprintf(log_file, "%d %s\n", getpid(), name);
    if (getenv("FAULTY_PRINT")) {
        printf("chatter in a buffer\n");
        dprintf(STDOUT_FILENO, "{\"chatter\xff");
        dprintf(STDERR_FILENO, "chatter about %s\n", name);
    }
    if (!lists("FAULTY_AT", name) || (getenv("FAULTY_ONCE") && unlink(getenv("FAULTY_ONCE")) != 0))
        return CKR_OK;
    signal(SIGUSR1, resume);
    dprintf(log_file, "%d fault\n", getpid());
    if (lists("FAULTY_DO", "crash")) {
        prctl(PR_SET_DUMPABLE, 0);
        signal(SIGSEGV, SIG_DFL);
        raise(SIGSEGV);
    }
    if (lists("FAULTY_DO", "exit"))
        _exit(0);
    if (lists("FAULTY_DO", "hang"))
        for (int waits = 0; waits < MAX_WAIT_SECONDS * 20 && !resumed; waits++)
            usleep(50000);
    return strtoul(getenv("FAULTY_DO"), NULL, 0);
}

static bool begins(Word session, Word object, CK_ATTRIBUTE_TYPE type, const char *prefix) {
    char value[1000] = "";
    CK_ATTRIBUTE attribute = {type, value, sizeof value};
    return ((CK_FUNCTION_LIST *)real)->C_GetAttributeValue(session, object, &attribute, 1) == CKR_OK &&
           strncmp(value, prefix, strlen(prefix)) == 0;
}

static void note_use(const char *function, Word session, Word object) {
    if (begins(session, object, CKA_ID, "foreign"))
        dprintf(log_file, "%d foreign:%s\n", getpid(), function);
}

static void note_creation(Word session, Word object) {
    event("created");
    if (!begins(session, object, CKA_TOKEN, "\1"))
        return;
    if (!begins(session, object, CKA_LABEL, PREFIX) && !begins(session, object, CKA_ID, PREFIX))
        event("unlabeled");
    event("stored");
}

static bool offers(CK_MECHANISM_TYPE mechanism) {
    char number[30];
    snprintf(number, sizeof number, "%lu", mechanism);
    return !getenv("FAULTY_MECHANISMS") || lists("FAULTY_MECHANISMS", number);
}

static CK_RV list_mechanisms(Word slot, Word *list, Word *count) {
    Word all[MAX_MECHANISMS], total = MAX_MECHANISMS, room = *count;
    CK_RV code = ((CK_FUNCTION_LIST *)real)->C_GetMechanismList(slot, all, &total);
    *count = 0;
    for (Word n = 0; code == CKR_OK && n < total; n++)
        if (offers(all[n]) && ++*count <= room && list)
            list[*count - 1] = all[n];
    return list && *count > room ? CKR_BUFFER_TOO_SMALL : code;
}

/* Replaces two arguments, a template and its length, by a copy whose CKA_TOKEN is true. */
static void store(Word *arguments, CK_ATTRIBUTE *copy) {
    static CK_BBOOL yes = CK_TRUE;
    const CK_ATTRIBUTE *given = (CK_ATTRIBUTE *)arguments[0];
    Word count = 0;
    copy[count++] = (CK_ATTRIBUTE){CKA_TOKEN, &yes, sizeof yes};
    for (Word n = 0; n < arguments[1] && count < MAX_ATTRIBUTES; n++)
        if (given[n].type != CKA_TOKEN)
            copy[count++] = given[n];
    arguments[0] = (Word)copy;
    arguments[1] = count;
}

static bool has_quirk(const char *word) { return lists("FAULTY_QUIRKS", word); }

static bool has_number(const CK_ATTRIBUTE *attribute, CK_ATTRIBUTE_TYPE type, Word number) {
    return attribute->type == type && attribute->ulValueLen == sizeof number &&
           memcmp(attribute->pValue, &number, sizeof number) == 0;
}

/* Applies the quirks to two arguments, a template and its length. */
static CK_RV check_template(Word *arguments) {
    CK_ATTRIBUTE *given = (CK_ATTRIBUTE *)arguments[0];
    for (CK_ATTRIBUTE *one = given; one < given + arguments[1]; one++) {
        if (has_quirk("short-labels") && one->type == CKA_LABEL && one->ulValueLen > 16)
            one->ulValueLen = 16;
        if (has_quirk("no-large-aes") && has_number(one, CKA_VALUE_LEN, 32))
            return CKR_DEVICE_MEMORY;
        if ((has_quirk("short-ids") && one->type == CKA_ID && one->ulValueLen > 8) ||
            (has_quirk("hmac-types") && has_number(one, CKA_KEY_TYPE, CKK_GENERIC_SECRET)))
            return CKR_ATTRIBUTE_VALUE_INVALID;
    }
    return CKR_OK;
}

/* Plays the quirk pair, for a function whose second argument is an object. */
static void reuse_handles(int function, Word *a, const Word *pair) {
    static Word freed, foreign;
    CK_FUNCTION_LIST *list = (CK_FUNCTION_LIST *)real;
    if (a[1] == freed && freed) {
        a[1] = foreign;
    } else if (function == DestroyObject && (a[1] == pair[0] || a[1] == pair[1])) {
        CK_ATTRIBUTE id = {CKA_ID, "foreign", 7};
        Word count;
        freed = a[1] == pair[0] ? pair[1] : pair[0];
        if (list->C_DestroyObject(a[0], freed) == CKR_OK && list->C_FindObjectsInit(a[0], &id, 1) == CKR_OK &&
            list->C_FindObjects(a[0], &foreign, 1, &count) == CKR_OK && list->C_FindObjectsFinal(a[0]) == CKR_OK)
            event("freed");
    }
}

static void before_login(Word *a) {
    if (a[1] == CKU_SO)
        event("officer");
    event(a[2] ? "pin" : "pad");
    if (!a[2] && getenv("FAULTY_PAD")) {
        a[2] = (Word)getenv("FAULTY_PAD");
        a[3] = strlen(getenv("FAULTY_PAD"));
    }
}

static CK_RV forward(int function, const char *name, Word *a) {
    static Word last_pair[2];
    CK_ATTRIBUTE copies[2][MAX_ATTRIBUTES];
    CK_RV code = event(name);
    if (code != CKR_OK)
        return code;
    if (function == GetMechanismList)
        return list_mechanisms(a[0], (Word *)a[1], (Word *)a[2]);
    bool has_mechanism = function == GenerateKey || function == GenerateKeyPair || POSITIONS[function].used[0] == 2;
    if (has_mechanism && a[1] && !offers(*(Word *)a[1]))
        return CKR_MECHANISM_INVALID;
    const CK_MECHANISM *mechanism = has_mechanism ? (CK_MECHANISM *)a[1] : NULL;
    if (has_quirk("short-gcm") && mechanism && mechanism->mechanism == CKM_AES_GCM &&
        mechanism->ulParameterLen == sizeof(CK_GCM_PARAMS))
        return CKR_MECHANISM_PARAM_INVALID;
    if (has_quirk("keeps") && function == DestroyObject)
        return CKR_OK;
    if (has_quirk("pair") && (function == DestroyObject || function == GetAttributeValue))
        reuse_handles(function, a, last_pair);
    if (function == Login || function == LoginUser)
        before_login(a);
    if (function == FindObjectsInit && getenv("FAULTY_FIND_ALL"))
        a[2] = 0;
    for (Word n = 0; function == GetAttributeValue && n < a[3]; n++)
        if (((CK_ATTRIBUTE *)a[2])[n].type == CKA_VALUE)
            note_use(name, a[0], a[1]);
    for (int n = 0; n < 2; n++) {
        if (POSITIONS[function].used[n])
            note_use(name, a[0], a[POSITIONS[function].used[n]]);
        if (POSITIONS[function].templates[n] && (code = check_template(&a[POSITIONS[function].templates[n]])))
            return code;
        if (POSITIONS[function].templates[n] && getenv("FAULTY_STORE"))
            store(&a[POSITIONS[function].templates[n]], copies[n]);
    }

    code = real->functions[function](a[0], a[1], a[2], a[3], a[4], a[5], a[6], a[7], a[8], a[9]);

    if (code == CKR_OK && function == Login && has_quirk("shared-login"))
        return CKR_USER_ALREADY_LOGGED_IN;
    if (code == CKR_OK && function == GenerateKeyPair)
        last_pair[0] = *(Word *)a[6], last_pair[1] = *(Word *)a[7];
    if (code == CKR_PIN_INCORRECT)
        event("login-failed");
    if (code == CKR_OK && function == GetTokenInfo && getenv("FAULTY_FLAGS"))
        ((CK_TOKEN_INFO *)a[1])->flags |= strtoul(getenv("FAULTY_FLAGS"), NULL, 0);
    for (int n = 0; code == CKR_OK && n < 2 && POSITIONS[function].created[n]; n++)
        note_creation(a[0], *(Word *)a[POSITIONS[function].created[n]]);
    return code;
}

#define DEFINE(name) \
    static CK_RV on_##name(WORDS) { return forward(name, "C_" #name, (Word[]){a, b, c, d, e, f, g, h, i, j}); }
#define POINTER(name) on_##name,
FUNCTIONS(DEFINE)
static Table version_2 = {{2, 40}, {FUNCTIONS(POINTER)}}, version_3 = {{3, 2}, {FUNCTIONS(POINTER)}};

CK_RV C_GetFunctionList(CK_FUNCTION_LIST **list) {
    *list = (CK_FUNCTION_LIST *)&version_2;
    return CKR_OK;
}

/* Another name in C avoids a conflict with headers that declare the function. */
CK_RV get_interface(const char *, CK_VERSION *, Interface **, CK_FLAGS) __asm__("C_GetInterface");
CK_RV get_interface(const char *name, CK_VERSION *version, Interface **found, CK_FLAGS flags) {
    static Interface interface = {"PKCS 11", &version_3, 0};
    (void)name, (void)version, (void)flags;
    *found = &interface;
    return CKR_OK;
}

__attribute__((constructor)) static void load(void) {
    log_file = open(getenv("FAULTY_LOG"), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    event("load");
    void *module = dlopen(getenv("FAULTY_MODULE"), RTLD_NOW);
    __typeof__(&get_interface) get = module ? dlsym(module, "C_GetInterface") : NULL;
    Interface *interface;
    if (log_file < 0 || !get || get("PKCS 11", &version_3.version, &interface, 0) != CKR_OK)
        abort();
    real = interface->table;
}
