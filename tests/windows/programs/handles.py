"""Uses token keys and session keys before and after a logout, and checks that each handle leads to its own key.

It prints the handles as JSON.
"""

import json

import PyKCS11
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from scenario import MODULE, PIN, refused

COUNT = 4
BLOCK = bytes(16)

library = PyKCS11.PyKCS11Lib()
library.load(MODULE)
(slot,) = library.getSlotList(tokenPresent=True)
session = library.openSession(slot, PyKCS11.CKF_SERIAL_SESSION | PyKCS11.CKF_RW_SESSION)


def value(label):
    return label.encode().ljust(16)


def create(label, is_token_key):
    return session.createObject(
        [
            (PyKCS11.CKA_CLASS, PyKCS11.CKO_SECRET_KEY),
            (PyKCS11.CKA_KEY_TYPE, PyKCS11.CKK_AES),
            (PyKCS11.CKA_TOKEN, is_token_key),
            (PyKCS11.CKA_PRIVATE, True),
            (PyKCS11.CKA_ENCRYPT, True),
            (PyKCS11.CKA_LABEL, label),
            (PyKCS11.CKA_VALUE, value(label)),
        ]
    )


def encrypt(key):
    return bytes(session.encrypt(key, BLOCK, PyKCS11.Mechanism(PyKCS11.CKM_AES_ECB)))


def check(keys):
    """Checks keys by their labels."""
    for label, key in keys.items():
        assert encrypt(key) == Cipher(algorithms.AES(value(label)), modes.ECB()).encryptor().update(BLOCK), label
        assert session.getAttributeValue(key, [PyKCS11.CKA_LABEL]) == [label]
        assert [found.value() for found in session.findObjects([(PyKCS11.CKA_LABEL, label)])] == [key.value()], label


def check_invalid(keys):
    for label, key in keys.items():
        assert refused(PyKCS11.PyKCS11Error, encrypt, key).value == PyKCS11.CKR_KEY_HANDLE_INVALID, label


session.login(PIN)
token_keys = {f"token {number}": create(f"token {number}", True) for number in range(COUNT)}
session_keys = {f"session {number}": create(f"session {number}", False) for number in range(COUNT)}
check(token_keys | session_keys)

session.logout()
session.login(PIN)
found_again = {label: session.findObjects([(PyKCS11.CKA_LABEL, label)])[0] for label in token_keys}
later_keys = {f"later {number}": create(f"later {number}", False) for number in range(COUNT)}
check(found_again | later_keys)
check_invalid(token_keys | session_keys)

for key in later_keys.values():
    session.destroyObject(key)
check_invalid(later_keys)
check(found_again)

groups = {"token": token_keys, "session": session_keys, "found again": found_again, "later": later_keys}
print(json.dumps({name: [key.value() for key in keys.values()] for name, keys in groups.items()}))
