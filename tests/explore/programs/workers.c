/* Four threads with their own sessions sign orders from a queue, and print them in any order. After an error they take no more.
   The mistake: a thread that fails doesn't tell the main thread, which waits for its order. */

#include <pthread.h>

#include "hsm.h"

static const char *const orders[] = { "apples", "bread", "cheese", "dates", "eggs", "flour", "grapes", "honey" };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static size_t taken, done;
static bool failed;
static CK_OBJECT_HANDLE key;

static const char *take(void)
{
    pthread_mutex_lock(&lock);
    const char *order = failed || taken == COUNT(orders) ? NULL : orders[taken++];
    pthread_mutex_unlock(&lock);
    return order;
}

static void finish(bool is_signed)
{
    pthread_mutex_lock(&lock);
    done += is_signed;
    failed |= !is_signed;
    pthread_cond_signal(&changed);
    pthread_mutex_unlock(&lock);
}

static void *work(void *session)
{
    for (const char *order; (order = take());) {
        CK_BYTE signature[SIGNATURE_LENGTH];
        CK_RV code = sign(*(CK_SESSION_HANDLE *)session, key, order, signature);
        if (code == CKR_OK) {
            save(order, signature, sizeof signature);
            printf("signed the order of %s\n", order);
        } else {
            fprintf(stderr, "can't sign the order of %s: error %#lx\n", order, code);
            if (mistaken) break;
        }
        finish(code == CKR_OK);
    }
    return NULL;
}

int main(int argc, char **argv)
{
    start(argc, argv);
    CK_SLOT_ID slot;
    CK_SESSION_HANDLE sessions[4];
    pthread_t threads[COUNT(sessions)];
    must(initialize(&slot), "find the token");
    for (size_t at = 0; at < COUNT(sessions); at++) must(open_session(slot, &sessions[at]), "open a session");
    must(log_in(sessions[0]), "log in");
    must(find(sessions[0], CKO_PRIVATE_KEY, "signing", &key), "find the key");
    for (size_t at = 0; at < COUNT(threads); at++)
        if (pthread_create(&threads[at], NULL, work, &sessions[at])) die("can't start a thread");

    pthread_mutex_lock(&lock);
    while (!failed && done < COUNT(orders)) pthread_cond_wait(&changed, &lock);
    pthread_mutex_unlock(&lock);
    for (size_t at = 0; at < COUNT(threads); at++) pthread_join(threads[at], NULL);
    p11->C_CloseAllSessions(slot);
    p11->C_Finalize(NULL);
    printf("%zu of %zu orders are signed\n", done, COUNT(orders));
    return failed;
}
