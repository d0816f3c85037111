/* Prints a public key. It stops at the first error, also at one while it cleans up. The token's description is optional.
   The mistake: it uses an attribute that it couldn't read, which is a null pointer. */

#include "hsm.h"

struct value { CK_ULONG length; CK_BYTE bytes[256]; };

/* Returns NULL if it fails. */
static struct value *attribute(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE key, CK_ATTRIBUTE_TYPE type)
{
    struct value *value = malloc(sizeof *value);
    if (!value) return NULL;
    CK_ATTRIBUTE wanted = { type, value->bytes, sizeof value->bytes };
    if (p11->C_GetAttributeValue(session, key, &wanted, 1) != CKR_OK) {
        free(value);
        return NULL;
    }
    value->length = wanted.ulValueLen;
    return value;
}

static void show(const char *name, struct value *value)
{
    if (!mistaken && !value) die("can't read the key");
    print_hex(name, value->bytes, value->length);
    free(value);
}

int main(int argc, char **argv)
{
    start(argc, argv);
    CK_SLOT_ID slot;
    CK_SESSION_HANDLE session;
    CK_OBJECT_HANDLE key;
    CK_TOKEN_INFO token;
    must(initialize(&slot), "find the token");
    if (p11->C_GetTokenInfo(slot, &token) == CKR_OK) fprintf(stderr, "using the token %.32s\n", token.label);
    must(open_session(slot, &session), "open a session");
    must(log_in(session), "log in");
    must(find(session, CKO_PUBLIC_KEY, "signing", &key), "find the key");
    show("curve", attribute(session, key, CKA_EC_PARAMS));
    show("point", attribute(session, key, CKA_EC_POINT));
    must(p11->C_Logout(session), "log out");
    must(p11->C_CloseSession(session), "close the session");
    must(p11->C_Finalize(NULL), "unload the module");
    return 0;
}
