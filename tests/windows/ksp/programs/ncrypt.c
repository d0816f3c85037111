/* An ncrypt.dll for the tests under Wine, whose own loads no providers. It forwards every call to strongroom_ksp.dll. */

#define WIN32_LEAN_AND_MEAN
#include <windows.h>

#include <stdlib.h>
#include <string.h>

/* The order of NCRYPT_KEY_STORAGE_FUNCTION_TABLE. */
enum {
    OPEN_PROVIDER, OPEN_KEY, CREATE_KEY, GET_PROVIDER_PROPERTY, GET_KEY_PROPERTY, SET_PROVIDER_PROPERTY, SET_KEY_PROPERTY,
    FINALIZE_KEY, DELETE_KEY, FREE_PROVIDER, FREE_KEY, FREE_BUFFER, ENCRYPT, DECRYPT, IS_ALG_SUPPORTED, ENUM_ALGORITHMS,
    ENUM_KEYS, IMPORT_KEY, EXPORT_KEY, SIGN_HASH, VERIFY_SIGNATURE, FUNCTIONS
};

/* On x86-64, each argument of these functions takes one word. */
typedef ULONG_PTR Word;
typedef LONG (*Function)(Word, ...);

typedef struct {
    DWORD version;
    Function functions[FUNCTIONS];
} Table;

/* What a caller's handle points to. Each keeps the DLL loaded, so the last one unloads it. */
typedef struct {
    HMODULE library;
    const Table *table;
    WCHAR name[64];
    Word provider;
    Word key;
} Object;

#define EXPORT __declspec(dllexport) LONG WINAPI
#define FOR_PROVIDER(object, function, ...) (object)->table->functions[function]((object)->provider, ##__VA_ARGS__)
#define FOR_KEY(object, function, ...) FOR_PROVIDER(object, function, (object)->key, ##__VA_ARGS__)

static Object *copy(const Object *from)
{
    Object *object = malloc(sizeof *object);
    *object = *from;
    object->library = LoadLibraryW(L"strongroom_ksp.dll");
    return object;
}

static void release(Object *object)
{
    FreeLibrary(object->library);
    free(object);
}

/* Gives a new object to the caller after a success. */
static LONG hand_over(LONG status, Object *object, Object **result)
{
    if (status)
        release(object);
    else
        *result = object;
    return status;
}

EXPORT NCryptOpenStorageProvider(Object **result, const WCHAR *name, DWORD flags)
{
    Object *object = copy(&(Object){0});
    Function get = (Function)(void *)GetProcAddress(object->library, "GetKeyStorageInterface");
    if (!get || get((Word)name, &object->table, 0) || object->table->version != 1)
        return hand_over(NTE_PROVIDER_DLL_FAIL, object, result);
    lstrcpynW(object->name, name, ARRAYSIZE(object->name));
    return hand_over(object->table->functions[OPEN_PROVIDER]((Word)&object->provider, name, flags), object, result);
}

EXPORT NCryptOpenKey(Object *provider, Object **result, const WCHAR *name, DWORD spec, DWORD flags)
{
    Object *key = copy(provider);
    return hand_over(FOR_PROVIDER(key, OPEN_KEY, &key->key, name, spec, flags), key, result);
}

EXPORT NCryptCreatePersistedKey(Object *provider, Object **result, const WCHAR *algorithm, const WCHAR *name, DWORD spec,
                                DWORD flags)
{
    Object *key = copy(provider);
    return hand_over(FOR_PROVIDER(key, CREATE_KEY, &key->key, algorithm, name, spec, flags), key, result);
}

EXPORT NCryptGetProperty(Object *object, const WCHAR *name, BYTE *output, DWORD capacity, DWORD *length, DWORD flags)
{
    if (!object->key)
        return FOR_PROVIDER(object, GET_PROVIDER_PROPERTY, name, output, capacity, length, flags);
    if (wcscmp(name, L"Provider Handle"))
        return FOR_KEY(object, GET_KEY_PROPERTY, name, output, capacity, length, flags);
    /* The value is a handle of this DLL, which no provider can know. */
    *length = sizeof object;
    if (!output)
        return 0;
    return capacity < *length ? NTE_BUFFER_TOO_SMALL : NCryptOpenStorageProvider((Object **)output, object->name, 0);
}

EXPORT NCryptSetProperty(Object *object, const WCHAR *name, const BYTE *value, DWORD length, DWORD flags)
{
    if (!object->key)
        return FOR_PROVIDER(object, SET_PROVIDER_PROPERTY, name, value, length, flags);
    return FOR_KEY(object, SET_KEY_PROPERTY, name, value, length, flags);
}

EXPORT NCryptFinalizeKey(Object *key, DWORD flags)
{
    return FOR_KEY(key, FINALIZE_KEY, flags);
}

EXPORT NCryptDeleteKey(Object *key, DWORD flags)
{
    LONG status = FOR_KEY(key, DELETE_KEY, flags);
    if (!status)
        release(key);
    return status;
}

EXPORT NCryptFreeObject(Object *object)
{
    LONG status = object->key ? FOR_KEY(object, FREE_KEY) : FOR_PROVIDER(object, FREE_PROVIDER);
    release(object);
    return status;
}

EXPORT NCryptExportKey(Object *key, Object *wrapping, const WCHAR *kind, void *parameters, BYTE *output, DWORD capacity,
                       DWORD *length, DWORD flags)
{
    return FOR_KEY(key, EXPORT_KEY, wrapping ? wrapping->key : 0, kind, parameters, output, capacity, length, flags);
}

EXPORT NCryptSignHash(Object *key, void *padding, const BYTE *digest, DWORD digest_length, BYTE *output, DWORD capacity,
                      DWORD *length, DWORD flags)
{
    return FOR_KEY(key, SIGN_HASH, padding, digest, digest_length, output, capacity, length, flags);
}

EXPORT NCryptVerifySignature(Object *key, void *padding, const BYTE *digest, DWORD digest_length, const BYTE *signature,
                             DWORD length, DWORD flags)
{
    return FOR_KEY(key, VERIFY_SIGNATURE, padding, digest, digest_length, signature, length, flags);
}
