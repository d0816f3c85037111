"""Initialises the module again and again, also in a forked child, for the fault plans of docs/guides/faults.md. Prints each result."""

import ctypes
import os

MODULE = ctypes.CDLL(os.environ["MODULE"])
NAMES = {0: "ok", 0x30: "DeviceError", 0x190: "NotInitialized", 0x191: "AlreadyInitialized"}


def show(code):
    print(NAMES.get(code, code), flush=True)


def initialize():
    show(MODULE.C_Initialize(None))


def get_info():
    show(MODULE.C_GetInfo(ctypes.create_string_buffer(256)))


initialize()
get_info()
initialize()
initialize()
if os.fork() == 0:
    get_info()
    os._exit(0)
os.wait()
get_info()
MODULE.C_Finalize(None)
initialize()
get_info()
