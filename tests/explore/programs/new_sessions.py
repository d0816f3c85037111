"""A server signs each request in a new session. The mistake: it doesn't finalize the module after an error."""

from hsm import MISTAKEN, library, open_session
from pkcs11 import Mechanism, ObjectClass, PKCS11Error
from service import serve

module = library()


def handle():
    try:
        with open_session() as session:
            key = session.get_key(ObjectClass.PRIVATE_KEY, label="signing")
            return key.sign(b"a request", mechanism=Mechanism.ECDSA_SHA256)
    except PKCS11Error:
        if not MISTAKEN:
            module.finalize()
        return None


serve(handle)
