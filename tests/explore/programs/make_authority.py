"""Creates an authority: a key pair, and a certificate that it signs. An error ends it with a traceback.

The next run does what is still missing. The mistake: it assumes that the certificate exists if the key does.
"""

import os

from hsm import MISTAKEN, open_session
from pkcs11 import Attribute, KeyType, Mechanism, ObjectClass

P256 = bytes.fromhex("06082a8648ce3d030107")


def find(session, kind):
    return list(session.get_objects({Attribute.CLASS: kind, Attribute.LABEL: "authority"}))


def certify(session):
    (public,), (private,) = find(session, ObjectClass.PUBLIC_KEY), find(session, ObjectClass.PRIVATE_KEY)
    point = public[Attribute.EC_POINT]
    value = point + private.sign(point, mechanism=Mechanism.ECDSA_SHA256)
    attributes = {Attribute.CLASS: ObjectClass.DATA, Attribute.LABEL: "authority", Attribute.TOKEN: True}
    session.create_object({**attributes, Attribute.VALUE: value})


with open_session() as session:
    is_new = not find(session, ObjectClass.PRIVATE_KEY)
    if is_new:
        curve = session.create_domain_parameters(KeyType.EC, {Attribute.EC_PARAMS: P256}, local=True)
        curve.generate_keypair(label="authority", store=True)
    if is_new if MISTAKEN else not find(session, ObjectClass.DATA):
        certify(session)
    certificate = find(session, ObjectClass.DATA)[0][Attribute.VALUE]

with open("authority.new", "wb") as file:
    file.write(certificate)
os.replace("authority.new", "authority.crt")
print("The certificate is in", os.path.abspath("authority.crt"))
