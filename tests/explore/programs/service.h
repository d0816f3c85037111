/* What the servers in C share. A connection is a request, and its answer is the line `ok` or `failed`. */

#ifndef SERVICE_H
#define SERVICE_H

#include <netinet/in.h>
#include <sys/socket.h>

#include "hsm.h"

static inline int listen_on_port(void)
{
    const char *port = getenv("STRONGROOM_PORT");
    if (!port) die("set STRONGROOM_PORT");
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(atoi(port)), .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
    };
    int listener = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 16)) die("can't listen");
    return listener;
}

static inline _Noreturn void serve(int listener, CK_RV (*handle)(void))
{
    for (;;) {
        int connection = accept(listener, NULL, NULL);
        if (connection < 0) die("can't accept");
        const char *answer = handle() == CKR_OK ? "ok\n" : "failed\n";
        send(connection, answer, strlen(answer), MSG_NOSIGNAL);
        close(connection);
    }
}

/* Signs, and connects first if `key` is CK_INVALID_HANDLE. */
static inline CK_RV sign_request(CK_SESSION_HANDLE *session, CK_OBJECT_HANDLE *key)
{
    CK_BYTE signature[SIGNATURE_LENGTH];
    CK_RV code = CKR_OK;
    if (*key == CK_INVALID_HANDLE && (code = connect_to_hsm(session)) == CKR_OK)
        code = find(*session, CKO_PRIVATE_KEY, "signing", key);
    return code == CKR_OK ? sign(*session, *key, "a request", signature) : code;
}

#endif
