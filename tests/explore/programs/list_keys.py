"""Lists the keys. It turns an error into a message and an exit code.

The mistake: it leaves out a key that it can't read.
"""

import sys

from hsm import MISTAKEN, open_session
from pkcs11 import Attribute, PKCS11Error


def describe(session):
    for key in list(session.get_objects()):
        try:
            yield f"{key[Attribute.LABEL]:10} {key[Attribute.CLASS].name:12} {key[Attribute.KEY_TYPE].name}"
        except PKCS11Error:
            if not MISTAKEN:
                raise


try:
    with open_session() as session:
        lines = sorted(describe(session))
except PKCS11Error as error:
    sys.exit(f"can't list the keys: {error!r}")
print("\n".join(lines))
