/* Signs three invoices, each in a session of its own. One more session keeps the login. Each invoice gets a second attempt.
   The mistake: it doesn't close the session of a failed attempt. */

#include "hsm.h"

static CK_RV sign_invoice(CK_SLOT_ID slot, CK_OBJECT_HANDLE key, const char *invoice, CK_BYTE *signature)
{
    CK_SESSION_HANDLE session;
    CK_RV code = open_session(slot, &session);
    if (code != CKR_OK) return code;
    code = sign(session, key, invoice, signature);
    if (code == CKR_OK || !mistaken) p11->C_CloseSession(session);
    return code;
}

int main(int argc, char **argv)
{
    start(argc, argv);
    CK_SLOT_ID slot;
    CK_SESSION_HANDLE login;
    CK_OBJECT_HANDLE key;
    must(initialize(&slot), "find the token");
    must(open_session(slot, &login), "open a session");
    must(log_in(login), "log in");
    must(find(login, CKO_PRIVATE_KEY, "signing", &key), "find the key");

    const char *const invoices[] = { "January", "February", "March" };
    for (size_t at = 0; at < COUNT(invoices); at++) {
        CK_BYTE signature[SIGNATURE_LENGTH];
        CK_RV code = sign_invoice(slot, key, invoices[at], signature);
        if (code == CKR_USER_NOT_LOGGED_IN) must(log_in(login), "log in again");
        if (code != CKR_OK) must(sign_invoice(slot, key, invoices[at], signature), "sign an invoice");
        print_hex(invoices[at], signature, sizeof signature);
    }
    p11->C_CloseSession(login);
    p11->C_Finalize(NULL);
    return 0;
}
