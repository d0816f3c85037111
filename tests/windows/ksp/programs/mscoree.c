/* An mscoree.dll for the tests under Wine, which loads no assembly of .NET without this function. */

#include <windows.h>

__declspec(dllexport) BOOL WINAPI _CorDllMain(HINSTANCE instance, DWORD reason, void *reserved)
{
    return TRUE;
}
