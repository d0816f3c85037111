// A PKCS#11 2.40 module that forwards to another, so that the workloads treat all tokens alike. It shows one
// slot, and hides the names and the version on which programs branch. tests/twin/tokens.py sets its
// variables: MODULE is the other module, TOKEN the token's label, and INIT_ARGS, if set, the text for
// pReserved.

#include <dlfcn.h>
#include <p11-kit/pkcs11.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { NAME_LENGTH = 32, MAX_SLOTS = 64 };
static const char NEUTRAL_NAME[] = "twin";

static CK_FUNCTION_LIST *real;
static CK_FUNCTION_LIST adapted;

static void write_padded(CK_UTF8CHAR field[NAME_LENGTH], const char *text) {
    for (size_t i = 0; i < NAME_LENGTH; i++) field[i] = *text ? *text++ : ' ';
}

static CK_RV initialize(void *arguments) {
    // NSS reads its parameters from pReserved, and its structure has one more pointer.
    struct {
        CK_C_INITIALIZE_ARGS standard;
        void *reserved;
    } extended = {.standard = {.flags = CKF_OS_LOCKING_OK, .pReserved = getenv("INIT_ARGS")}};
    return real->C_Initialize(extended.standard.pReserved ? &extended : arguments);
}

static CK_RV get_info(CK_INFO *info) {
    CK_RV code = real->C_GetInfo(info);
    if (code != CKR_OK) return code;
    write_padded(info->manufacturerID, NEUTRAL_NAME);
    info->libraryVersion = (CK_VERSION){2, 7};
    return CKR_OK;
}

static CK_RV get_token_info(CK_SLOT_ID slot, CK_TOKEN_INFO *info) {
    CK_RV code = real->C_GetTokenInfo(slot, info);
    if (code != CKR_OK) return code;
    write_padded(info->label, NEUTRAL_NAME);
    write_padded(info->manufacturerID, NEUTRAL_NAME);
    return CKR_OK;
}

static int holds_the_token(CK_SLOT_ID slot) {
    CK_UTF8CHAR label[NAME_LENGTH];
    CK_TOKEN_INFO info;
    write_padded(label, getenv("TOKEN"));
    return real->C_GetTokenInfo(slot, &info) == CKR_OK && memcmp(info.label, label, NAME_LENGTH) == 0;
}

static CK_RV get_slot_list(CK_BBOOL token_present, CK_SLOT_ID *slots, CK_ULONG *count) {
    CK_SLOT_ID all[MAX_SLOTS];
    CK_ULONG total = MAX_SLOTS;
    CK_RV code = real->C_GetSlotList(token_present, all, &total);
    if (code != CKR_OK) return code;
    for (CK_ULONG i = 0; i < total; i++) {
        if (!holds_the_token(all[i])) continue;
        int too_small = slots && *count == 0;
        *count = 1;
        if (too_small) return CKR_BUFFER_TOO_SMALL;
        if (slots) slots[0] = all[i];
        return CKR_OK;
    }
    *count = 0;
    return CKR_OK;
}

static CK_RV load(void) {
    if (!getenv("MODULE") || !getenv("TOKEN")) {
        fputs("adapter: set MODULE and TOKEN\n", stderr);
        return CKR_GENERAL_ERROR;
    }
    void *library = dlopen(getenv("MODULE"), RTLD_NOW);
    CK_C_GetFunctionList entry = library ? (CK_C_GetFunctionList)dlsym(library, "C_GetFunctionList") : NULL;
    if (!entry) {
        fprintf(stderr, "adapter: %s\n", dlerror());
        return CKR_GENERAL_ERROR;
    }
    CK_RV code = entry(&real);
    if (code != CKR_OK) return code;
    adapted = *real;
    adapted.version = (CK_VERSION){2, 40};
    adapted.C_GetFunctionList = C_GetFunctionList;
    adapted.C_Initialize = initialize;
    adapted.C_GetInfo = get_info;
    adapted.C_GetSlotList = get_slot_list;
    adapted.C_GetTokenInfo = get_token_info;
    return CKR_OK;
}

CK_RV C_GetFunctionList(CK_FUNCTION_LIST **list) {
    *list = &adapted;
    return real ? CKR_OK : load();
}
