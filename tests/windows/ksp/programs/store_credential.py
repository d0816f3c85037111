"""Stores a generic credential as `cmdkey` does, or deletes it: store_credential.py TARGET [USER PASSWORD]"""

import ctypes
import sys
from ctypes import c_char_p, c_uint32, c_uint64, c_void_p, c_wchar_p

GENERIC, LOCAL_MACHINE = 1, 2


class Credential(ctypes.Structure):
    _fields_ = (
        ("flags", c_uint32),
        ("type", c_uint32),
        ("target", c_wchar_p),
        ("comment", c_wchar_p),
        ("written", c_uint64),
        ("length", c_uint32),
        ("password", c_char_p),
        ("persist", c_uint32),
        ("count", c_uint32),
        ("attributes", c_void_p),
        ("alias", c_wchar_p),
        ("user", c_wchar_p),
    )


target, *login = sys.argv[1:]
if login:
    password = login[1].encode("utf-16-le")
    credential = Credential(0, GENERIC, target, None, 0, len(password), password, LOCAL_MACHINE, user=login[0])
    assert ctypes.windll.advapi32.CredWriteW(ctypes.byref(credential), 0)
else:
    assert ctypes.windll.advapi32.CredDeleteW(target, GENERIC, 0)
