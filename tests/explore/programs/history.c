/* Commands with mistakes that HSM clients have had. The second argument chooses one. */

#include <pthread.h>
#include <sys/wait.h>

#include "hsm.h"

#define THREADS 2
#define SIGNATURES 3

static CK_SLOT_ID slot;
static CK_SESSION_HANDLE session;
static CK_OBJECT_HANDLE key;
static pthread_barrier_t together;

/* Unlike `initialize`, it asks for the number of slots first, and looks at each token. */
static void connect_with(CK_FLAGS flags, bool takes_first_token)
{
    CK_C_INITIALIZE_ARGS arguments = { .flags = flags };
    CK_SLOT_ID slots[8];
    CK_ULONG count, at = 0;
    must(p11->C_Initialize(&arguments), "initialize");
    must(p11->C_GetSlotList(CK_FALSE, NULL, &count), "count the slots");
    if (count > COUNT(slots)) die("too many slots");
    must(p11->C_GetSlotList(CK_FALSE, slots, &count), "list the slots");

    for (; !takes_first_token && at < count; at++) {
        CK_TOKEN_INFO token;
        if (p11->C_GetTokenInfo(slots[at], &token) == CKR_OK && (token.flags & CKF_TOKEN_INITIALIZED)) break;
    }
    if (at == count) die("no token");

    slot = slots[at];
    must(open_session(slot, &session), "open a session");
    must(log_in(session), "log in");
    must(find(session, CKO_PRIVATE_KEY, "signing", &key), "find the key");
}

static void sign_in(CK_SESSION_HANDLE own)
{
    CK_BYTE signature[SIGNATURE_LENGTH];
    must(sign(own, key, "text", signature), "sign");
}

/* It tolerates two errors, and waits forever after the third. */
static void deadlock(void)
{
    CK_TOKEN_INFO token;
    CK_SESSION_INFO info;
    CK_SESSION_HANDLE second;
    p11->C_GetTokenInfo(slot, &token);
    p11->C_GetSessionInfo(session, &info);
    CK_RV code = open_session(slot, &second);
    while (code != CKR_OK && mistaken) pause();
    must(code, "open a second session");
}

/* Its error path uses a result that doesn't exist yet. */
static void crash(void)
{
    CK_TOKEN_INFO token;
    CK_SESSION_INFO info;
    CK_BYTE random[8], *volatile result = NULL;
    if (p11->C_GetTokenInfo(slot, &token) != CKR_OK) goto end;
    if (p11->C_GetSessionInfo(session, &info) != CKR_OK) goto end;
    if (p11->C_GenerateRandom(session, random, sizeof random) != CKR_OK) goto end;
    result = random;
end:
    if (!result && !mistaken) die("no random bytes");
    *result = 0;
}

static void list_objects(void)
{
    CK_OBJECT_HANDLE objects[10];
    CK_ULONG count, total = 0;
    must(p11->C_FindObjectsInit(session, NULL, 0), "search");
    do {
        must(p11->C_FindObjects(session, objects, COUNT(objects), &count), "search");
        total += count;
    } while (count > 0 && !mistaken);
    must(p11->C_FindObjectsFinal(session), "end the search");
    if (total < 2) die("a key is missing");
}

static void print_signature(void)
{
    CK_BYTE signature[SIGNATURE_LENGTH];
    must(sign(session, key, "text", signature), "sign");
    print_hex("signature", signature, sizeof signature);
}

static void fork_child(void)
{
    int status;
    if (fork() > 0) exit(wait(&status) < 0 || status != 0);
    if (!mistaken) connect_with(CKF_OS_LOCKING_OK, false);
    sign_in(session);
}

static void *sign_together(void *own)
{
    pthread_barrier_wait(&together);
    for (int number = 0; number < SIGNATURES; number++) sign_in(*(CK_SESSION_HANDLE *)own);
    return NULL;
}

static void start_threads(void)
{
    pthread_t threads[THREADS];
    CK_SESSION_HANDLE sessions[THREADS];
    pthread_barrier_init(&together, NULL, THREADS);
    for (int at = 0; at < THREADS; at++) must(open_session(slot, &sessions[at]), "open a session");
    for (int at = 0; at < THREADS; at++) pthread_create(&threads[at], NULL, sign_together, &sessions[at]);
    for (int at = 0; at < THREADS; at++) pthread_join(threads[at], NULL);
}

int main(int argc, char **argv)
{
    start(argc, argv);
    if (argc != 3) die("name a mistake");
    const char *name = argv[2];
    bool lacks_locking = mistaken && strcmp(name, "no-locking") == 0;
    connect_with(lacks_locking ? 0 : CKF_OS_LOCKING_OK, mistaken && strcmp(name, "first-token") == 0);

    if (strcmp(name, "deadlock") == 0) deadlock();
    else if (strcmp(name, "crash") == 0) crash();
    else if (strcmp(name, "one-batch") == 0) list_objects();
    else if (strcmp(name, "fork") == 0) fork_child();
    else if (strcmp(name, "no-locking") == 0) start_threads();
    else print_signature();
}
