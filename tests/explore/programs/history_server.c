/* Servers with mistakes that HSM clients have had. The second argument chooses one. Each request has a thread. */

#include <pthread.h>
#include <stdint.h>

#include "service.h"

/* More than the requests of the plan `repeated`. */
#define POOL 40

static CK_SLOT_ID slot;
static CK_SESSION_HANDLE session;
static CK_OBJECT_HANDLE key;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static CK_RV (*handle)(void);

static CK_RV sign_in(CK_SESSION_HANDLE own)
{
    CK_BYTE signature[SIGNATURE_LENGTH];
    return sign(own, key, "a request", signature);
}

/* The correction is a pool that opens its sessions one by one. */
static CK_RV leak_session(void)
{
    static CK_SESSION_HANDLE pool[POOL];
    static size_t requests;
    CK_SESSION_HANDLE *own = &pool[requests++ % POOL];
    CK_RV code = *own && !mistaken ? CKR_OK : open_session(slot, own);
    return code == CKR_OK ? sign_in(*own) : code;
}

static CK_RV leak_key(void)
{
    CK_OBJECT_HANDLE data_key;
    CK_RV code = generate_aes(session, "data", CK_FALSE, &data_key);
    return code != CKR_OK || mistaken ? code : p11->C_DestroyObject(session, data_key);
}

static CK_RV share_session(void)
{
    return sign_in(session);
}

static CK_RV ignore_error(void)
{
    CK_BYTE token[16];
    CK_RV code = p11->C_GenerateRandom(session, token, sizeof token);
    return mistaken ? CKR_OK : code;
}

/* A health check may ignore its errors. */
static void *check_health(void *own)
{
    CK_BYTE random[1];
    for (;; usleep(1000)) p11->C_GenerateRandom(*(CK_SESSION_HANDLE *)own, random, sizeof random);
    return NULL;
}

static CK_RV keep_handle(void)
{
    CK_RV code = session ? CKR_OK : connect_to_hsm(&session);
    if (code == CKR_OK && !mistaken) code = find(session, CKO_PRIVATE_KEY, "signing", &key);
    if (code == CKR_OK) code = sign_in(session);
    if (code == CKR_OK) return code;

    p11->C_Finalize(NULL);
    session = CK_INVALID_HANDLE;
    return code;
}

static void *answer(void *argument)
{
    int connection = (intptr_t)argument;
    bool locks = !mistaken || handle != share_session;
    if (locks) pthread_mutex_lock(&lock);
    const char *line = handle() == CKR_OK ? "ok\n" : "failed\n";
    if (locks) pthread_mutex_unlock(&lock);

    send(connection, line, strlen(line), MSG_NOSIGNAL);
    close(connection);
    return NULL;
}

int main(int argc, char **argv)
{
    start(argc, argv);
    if (argc != 3) die("name a mistake");
    if (strcmp(argv[2], "session-leak") == 0) handle = leak_session;
    else if (strcmp(argv[2], "key-leak") == 0) handle = leak_key;
    else if (strcmp(argv[2], "shared-session") == 0) handle = share_session;
    else if (strcmp(argv[2], "ignored-error") == 0) handle = ignore_error;
    else if (strcmp(argv[2], "old-handle") == 0) handle = keep_handle;
    else handle = share_session;

    must(initialize(&slot), "initialize");
    must(connect_to_hsm(&session), "connect");
    must(find(session, CKO_PRIVATE_KEY, "signing", &key), "find the key");

    pthread_t thread;
    CK_SESSION_HANDLE of_health;
    if (strcmp(argv[2], "health-check") == 0) {
        must(open_session(slot, &of_health), "open a session");
        pthread_create(&thread, NULL, check_health, &of_health);
    }

    for (int listener = listen_on_port();;) {
        intptr_t connection = accept(listener, NULL, NULL);
        if (connection < 0 || pthread_create(&thread, NULL, answer, (void *)connection)) die("can't accept");
        pthread_detach(thread);
    }
}
