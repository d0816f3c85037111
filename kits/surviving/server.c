/* Signs the first bytes of each connection with every private key of the token. It has threads, and replaces its worker process
   after an error. docs/guides/surviving-hsm-failures.md explains it.

   cc -pthread -I/usr/include/p11-kit-1 -o server server.c -ldl
   PKCS11_MODULE=... PKCS11_PIN=... ./server SLOT PORT */

#include <dlfcn.h>
#include <err.h>
#include <netinet/in.h>
#include <p11-kit/pkcs11.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define THREADS 4
#define MAX_KEYS 16

#define TRY(call) do { CK_RV code = (call); if (code != CKR_OK) return code; } while (0)

static CK_FUNCTION_LIST *p11;
static CK_SLOT_ID slot;
static char *pin;
static int listener;
static CK_OBJECT_HANDLE keys[MAX_KEYS];
static CK_ULONG key_count;

/* Other threads may be in the module, so no exit handler must run. */
static void must(CK_RV code)
{
    if (code == CKR_OK) return;
    warnx("the worker ends after error %#lx", code);
    _exit(1);
}

static CK_RV find_keys(CK_SESSION_HANDLE session)
{
    CK_OBJECT_CLASS class = CKO_PRIVATE_KEY;
    CK_ATTRIBUTE template = { CKA_CLASS, &class, sizeof class };
    CK_ULONG count;
    TRY(p11->C_FindObjectsInit(session, &template, 1));
    do {
        TRY(p11->C_FindObjects(session, keys + key_count, MAX_KEYS - key_count, &count));
        key_count += count;
    } while (count > 0 && key_count < MAX_KEYS);
    TRY(p11->C_FindObjectsFinal(session));
    return key_count > 0 ? CKR_OK : CKR_KEY_NEEDED;
}

static CK_RV sign(CK_SESSION_HANDLE session, int connection)
{
    CK_MECHANISM mechanism = { CKM_ECDSA_SHA256, NULL, 0 };
    CK_BYTE data[1024], signature[132];
    ssize_t length = recv(connection, data, sizeof data, 0);

    for (CK_ULONG at = 0; length > 0 && at < key_count; at++) {
        CK_ULONG signature_length = sizeof signature;
        TRY(p11->C_SignInit(session, &mechanism, keys[at]));
        TRY(p11->C_Sign(session, data, length, signature, &signature_length));
        send(connection, signature, signature_length, MSG_NOSIGNAL);
    }
    return CKR_OK;
}

static CK_RV answer(int connection)
{
    CK_SESSION_HANDLE session;
    TRY(p11->C_OpenSession(slot, CKF_SERIAL_SESSION, NULL, NULL, &session));
    CK_RV result = sign(session, connection);
    p11->C_CloseSession(session);
    return result;
}

static void *serve(void *unused)
{
    for (;;) {
        int connection = accept(listener, NULL, NULL);
        if (connection < 0) continue;
        must(answer(connection));
        close(connection);
    }
    return unused;
}

static void work(void)
{
    CK_C_INITIALIZE_ARGS arguments = { .flags = CKF_OS_LOCKING_OK };
    must(p11->C_Initialize(&arguments));

    /* The login is for all sessions of the process, while one of them is open. */
    CK_SESSION_HANDLE session;
    must(p11->C_OpenSession(slot, CKF_SERIAL_SESSION, NULL, NULL, &session));
    CK_RV login = p11->C_Login(session, CKU_USER, (CK_BYTE *)pin, strlen(pin));
    if (login == CKR_PIN_INCORRECT || login == CKR_PIN_LOCKED) errx(2, "the PIN is refused");
    must(login);
    must(find_keys(session));

    for (int number = 1; number < THREADS; number++) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, serve, NULL) != 0) must(CKR_HOST_MEMORY);
    }
    serve(NULL);
}

int main(int argc, char **argv)
{
    pin = getenv("PKCS11_PIN");
    if (argc != 3 || !pin || !getenv("PKCS11_MODULE")) errx(2, "usage: PKCS11_MODULE=... PKCS11_PIN=... server SLOT PORT");
    slot = strtoul(argv[1], NULL, 0);

    void *module = dlopen(getenv("PKCS11_MODULE"), RTLD_NOW);
    CK_C_GetFunctionList get_functions = module ? (CK_C_GetFunctionList)dlsym(module, "C_GetFunctionList") : NULL;
    if (!get_functions || get_functions(&p11) != CKR_OK) errx(1, "can't load the module");

    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(atoi(argv[2])), .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
    };
    listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 16)) err(1, "can't listen");

    for (int status;; usleep(200 * 1000)) {
        if (fork() == 0) work(); /* Only the child initializes and calls the module. */
        if (wait(&status) < 0 || WEXITSTATUS(status) == 2) return 1;
    }
}
