/* Makes one call while a shell line has caused a failure, and prints the state after another has ended it.

   aftermath correct STEP BEGIN END */

#include "hsm.h"

int main(int argc, char **argv)
{
    start(argc, argv);
    if (argc != 5) die("give a step and two shell lines");
    CK_SLOT_ID slot;
    CK_SESSION_HANDLE session;
    CK_OBJECT_HANDLE key;
    CK_MECHANISM mechanism = { CKM_ECDSA_SHA256, NULL, 0 };
    CK_BYTE signature[SIGNATURE_LENGTH];
    CK_ULONG length = sizeof signature;
    must(initialize(&slot), "find the token");
    must(connect_to_hsm(&session), "connect");
    must(find(session, CKO_PRIVATE_KEY, "signing", &key), "find the key");
    must(p11->C_FindObjectsInit(session, NULL, 0), "begin a search");
    must(p11->C_SignInit(session, &mechanism, key), "begin to sign");

    const char *step = argv[2];
    if (system(argv[3])) die("can't cause the failure");
    if (!strcmp(step, "C_FindObjectsFinal")) p11->C_FindObjectsFinal(session);
    if (!strcmp(step, "C_Sign")) p11->C_Sign(session, (CK_BYTE *)"text", 4, signature, &length);
    if (!strcmp(step, "C_SignInit")) p11->C_SignInit(session, NULL, CK_INVALID_HANDLE);
    if (!strcmp(step, "C_Logout")) p11->C_Logout(session);
    if (!strcmp(step, "C_CloseSession")) p11->C_CloseSession(session);
    if (!strcmp(step, "C_CloseAllSessions")) p11->C_CloseAllSessions(slot);
    if (system(argv[4])) die("can't end the failure");

    CK_SESSION_INFO info = { 0 };
    printf("session %#lx, ", p11->C_GetSessionInfo(session, &info));
    printf("state %lu, search %#lx, ", info.state, p11->C_FindObjectsInit(session, NULL, 0));
    printf("signature %#lx\n", p11->C_SignInit(session, &mechanism, key));
    return 0;
}
