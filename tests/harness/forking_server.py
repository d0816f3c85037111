"""A server that logs in and forks two workers, as NGINX does. Arguments: the module, and the PIN.

Each line of standard input has a worker's number and a step of `Worker`. The response is a line of JSON with the
worker's process ID, the step's duration, and its result: `OK`, or the function that failed and its code.
"""

import ctypes
import json
import os
import struct
import sys
import time
from ctypes import byref, c_ulong

CLASS, TOKEN, ID, SIGN, VALUE_LEN, EC_PARAMS = 0x0, 0x1, 0x102, 0x108, 0x161, 0x180
EC_KEY_PAIR_GEN, ECDSA, AES_KEY_GEN, AES_CMAC = 0x1040, 0x1041, 0x1080, 0x108A
P256 = bytes.fromhex("06082a8648ce3d030107")
PRIVATE_KEY, READ_WRITE, USER = 3, 6, 1
CODES = {
    0x06: "FUNCTION_FAILED",
    0x30: "DEVICE_ERROR",
    0x31: "DEVICE_MEMORY",
    0x32: "DEVICE_REMOVED",
    0x60: "KEY_HANDLE_INVALID",
    0x63: "KEY_TYPE_INCONSISTENT",
    0xA0: "PIN_INCORRECT",
    0xB1: "SESSION_COUNT",
    0xB3: "SESSION_HANDLE_INVALID",
    0xE0: "TOKEN_NOT_PRESENT",
    0x101: "USER_NOT_LOGGED_IN",
}

module = ctypes.CDLL(sys.argv[1])
buffers = []


class CallError(Exception):
    pass


def call(function, *arguments):
    entry = getattr(module, function)
    entry.restype = c_ulong
    if code := entry(*[c_ulong(value) if isinstance(value, int) else value for value in arguments]):
        raise CallError(f"{function} {CODES.get(code, hex(code))}")


def item(kind, value=b""):
    """Returns an attribute or a mechanism."""
    if not isinstance(value, bytes):
        value = struct.pack("?" if isinstance(value, bool) else "L", value)
    buffers.append(ctypes.create_string_buffer(value))
    return struct.pack("LPL", kind, ctypes.addressof(buffers[-1]) if value else 0, len(value))


def template(attributes):
    return b"".join(item(*attribute) for attribute in attributes.items()), len(attributes)


def output_of(function, *arguments):
    output = c_ulong()
    call(function, *arguments, byref(output))
    return output.value


class Worker:
    """Has a session, a token key with an ID and no label, and a session key."""

    def __init__(self):
        call("C_Initialize", None)
        self.open()
        self.log_in()
        public = template({TOKEN: True, EC_PARAMS: P256})
        private = template({TOKEN: True, SIGN: True, ID: b"\x01\xab"})
        self.key = output_of(
            "C_GenerateKeyPair", self.session, item(EC_KEY_PAIR_GEN), *public, *private, byref(c_ulong())
        )

    def open(self):
        self.session = output_of("C_OpenSession", 0, READ_WRITE, None, None)

    def log_in(self):
        call("C_Login", self.session, USER, sys.argv[2].encode(), len(sys.argv[2]))

    def log_out(self):
        call("C_Logout", self.session)

    def close(self):
        call("C_CloseAllSessions", 0)

    def check(self):
        call("C_GetSessionInfo", self.session, ctypes.create_string_buffer(64))

    def recover(self):
        self.open()
        self.log_in()
        self.search()

    def search(self):
        key = c_ulong()
        call("C_FindObjectsInit", self.session, *template({CLASS: PRIVATE_KEY}))
        output_of("C_FindObjects", self.session, byref(key), 1)
        call("C_FindObjectsFinal", self.session)
        self.key = key.value

    def generate(self, is_token_key=True):
        attributes = template({TOKEN: is_token_key, VALUE_LEN: 16, SIGN: True})
        return output_of("C_GenerateKey", self.session, item(AES_KEY_GEN), *attributes)

    def start(self):
        self.session_key = self.generate(is_token_key=False)

    def sign(self, mechanism=ECDSA, key=None):
        signature = ctypes.create_string_buffer(64)
        call("C_SignInit", self.session, item(mechanism), key or self.key)
        call("C_Sign", self.session, bytes(32), 32, signature, byref(c_ulong(64)))
        return signature.raw

    def sign_rarely(self):
        if self.sign()[0] != 0:
            raise CallError("the signature doesn't begin with zero")

    def mac(self):
        self.sign(AES_CMAC, self.session_key)

    def misuse(self):
        self.sign(AES_CMAC)

    def serve(self, steps):
        for step in steps:
            result = "OK"
            begun = time.monotonic()
            try:
                getattr(self, step.strip())()
            except CallError as error:
                result = str(error)
            print(
                json.dumps({"process": os.getpid(), "seconds": time.monotonic() - begun, "result": result}), flush=True
            )


def main():
    worker = Worker()
    pipes = []
    for _ in range(2):
        reader, writer = os.pipe()
        pipes.append(writer)
        if os.fork() == 0:
            for pipe in pipes:
                os.close(pipe)
            worker.serve(os.fdopen(reader))
            return

    for line in sys.stdin:
        number, step = line.split()
        os.write(pipes[int(number)], f"{step}\n".encode())

    for pipe in pipes:
        os.close(pipe)
    for _ in pipes:
        os.wait()


main()
