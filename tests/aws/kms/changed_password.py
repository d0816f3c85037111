"""KMS doesn't lock `kmsuser` out when an officer changes that user's password under a connected key store."""

import os
import subprocess

from aws import active, read, until_hsms
from aws import client as any_client
from common import client, refused, until

hsm, kms = any_client(account="111111111111"), client()
cluster = active(hsm)["ClusterId"]
hsm.create_hsm(ClusterId=cluster, AvailabilityZone="us-east-1b")
until_hsms(hsm, cluster, 2)


def set_password(command, password):
    officer = {"STRONGROOM_ROLE": "admin", "STRONGROOM_PIN": "admin:officers-password"}
    user = ["--cluster", cluster, "--username", "kmsuser", "--role", "crypto-user", "--password", password]
    subprocess.run([os.environ["STRONGROOM"], "user", command, *user], env=os.environ | officer, check=True, timeout=60)


def describe():
    [found] = kms.describe_custom_key_stores(CustomKeyStoreId=store)["CustomKeyStores"]
    return found


def connect():
    kms.connect_custom_key_store(CustomKeyStoreId=store)
    until("an outcome", lambda: describe()["ConnectionState"] in ("CONNECTED", "FAILED"))
    assert describe()["ConnectionState"] == "CONNECTED", describe()


set_password("create", "password1")
store = kms.create_custom_key_store(
    CustomKeyStoreName="ours",
    CloudHsmClusterId=cluster,
    TrustAnchorCertificate=read("customer.crt"),
    KeyStorePassword="password1",
)["CustomKeyStoreId"]
connect()
key = kms.create_key(Origin="AWS_CLOUDHSM", CustomKeyStoreId=store)["KeyMetadata"]["KeyId"]

# The cluster refuses to change the password of a user who is logged in, and a crash ends the login.
for node in ("0", "1"):
    for fault in ("stop", "start"):
        line = [os.environ["STRONGROOM"], "fault", "node", fault, node, "--cluster", cluster]
        subprocess.run(line, check=True, timeout=60)
set_password("change-password", "password2")
for _ in range(20):
    refused("KMSInvalidStateException", "communicate", kms.encrypt, KeyId=key, Plaintext=b"text")

kms.disconnect_custom_key_store(CustomKeyStoreId=store)
until("DISCONNECTED", lambda: describe()["ConnectionState"] == "DISCONNECTED")
kms.update_custom_key_store(CustomKeyStoreId=store, KeyStorePassword="password2")
connect()
kms.encrypt(KeyId=key, Plaintext=b"text")
