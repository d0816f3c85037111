/* Replaces `malloc`, as servers with jemalloc do, and loads the module with RTLD_DEEPBIND, as pkcs11-provider
   does. The C library then allocates here, while the module calls the C library's own `free`. */

#define _GNU_SOURCE
#include "p11.h"

/* The C library's `free` reads `zero` as the size of a chunk, and aborts. */
struct header { size_t len, zero; };

static _Alignas(16) byte arena[64 << 20];
static size_t used;

void *malloc(size_t len)
{
    if (len > sizeof arena) return NULL;

    size_t size = sizeof(struct header) + (len + 15) / 16 * 16;
    size_t start = __atomic_fetch_add(&used, size, __ATOMIC_RELAXED);
    if (start + size > sizeof arena) return NULL;

    struct header *header = (struct header *)(arena + start);
    header->len = len;
    return header + 1;
}

static int is_in_arena(const void *memory) { return (size_t)memory - (size_t)arena < sizeof arena; }

/* No memory is used twice, so all of it has zeros. */
void *calloc(size_t count, size_t len)
{
    size_t total;
    return __builtin_mul_overflow(count, len, &total) ? NULL : malloc(total);
}

void free(void *memory)
{
    if (memory && !is_in_arena(memory)) abort();
}

void *realloc(void *old, size_t len)
{
    void *new = malloc(len);
    if (old && new) {
        size_t old_len = ((struct header *)old)[-1].len;
        memcpy(new, old, old_len < len ? old_len : len);
    }
    return new;
}

static void deep_bind(void)
{
    if (!is_in_arena(realpath("/", NULL))) FAIL("the C library doesn't use this program's allocator");

    load_with(RTLD_NOW | RTLD_DEEPBIND);
    OK(C_Initialize(NULL));
    ulong session = open_session();
    OK(log_in(session));
    OK(try_key(session, generate(session, 1, "token")));
    OK(C_Finalize(NULL));
}

int main(int argc, char **argv)
{
    static const struct scenario scenarios[] = { { "deep_bind", deep_bind }, { NULL, NULL } };
    return play(scenarios, argc, argv);
}
