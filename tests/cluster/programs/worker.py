"""Prints the token that a forked worker finds. Arguments: the module, and the changes that the worker makes.

`NAME=VALUE` sets a variable, `NAME=` removes it, and a path is a file that the worker may no longer read.
"""

import ctypes
import os
import sys

NOBODY = 65534

module = ctypes.CDLL(sys.argv[1])
assert module.C_Initialize(None) == 0

if worker := os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(worker, 0)[1]))

for change in sys.argv[2:]:
    name, is_variable, value = change.partition("=")
    if value:
        os.environ[name] = value
    elif is_variable:
        del os.environ[name]
    else:
        os.chmod(change, 0)
        if os.geteuid() == 0:
            os.setuid(NOBODY)

assert module.C_Finalize(None) == 0
assert module.C_Initialize(None) == 0
info = ctypes.create_string_buffer(1024)
assert module.C_GetTokenInfo(ctypes.c_ulong(0), info) == 0
print(info.raw[:32].decode().strip())
