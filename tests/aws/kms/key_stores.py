"""Key stores in CloudHSM clusters: each failed connection has its cause, and calls fail and recover with the HSMs."""

import os
import subprocess
import time

from aws import SUBNETS, active, client as any_client, read, ready_backup, until_hsms
from common import client, refused, together, until

hsm, kms = any_client(account="111111111111"), client()
OFFICER = {"STRONGROOM_ROLE": "admin", "STRONGROOM_PIN": "admin:officers-password"}


def strongroom(*arguments, **more):
    done = subprocess.run([os.environ["STRONGROOM"], *arguments], capture_output=True, text=True, env={**os.environ, **more})
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def user(command, *more):
    strongroom("user", command, "--cluster", cluster, "--username", "kmsuser", "--role", "crypto-user", *more, **OFFICER)


def connect(state, error=None):
    """Connects the key store, and waits for the outcome."""
    kms.connect_custom_key_store(CustomKeyStoreId=store)
    found = until(state, lambda: (one := described())["ConnectionState"] not in ("CONNECTING", "DISCONNECTED") and one)
    assert (found["ConnectionState"], found.get("ConnectionErrorCode")) == (state, error), found


def disconnect():
    kms.disconnect_custom_key_store(CustomKeyStoreId=store)
    until("DISCONNECTED", lambda: described()["ConnectionState"] == "DISCONNECTED")


def described():
    [found] = kms.describe_custom_key_stores(CustomKeyStoreId=store)["CustomKeyStores"]
    return found


found = active(hsm)
cluster, anchor = found["ClusterId"], read("customer.crt")
request = {"CustomKeyStoreName": "ours", "CloudHsmClusterId": cluster, "TrustAnchorCertificate": anchor, "KeyStorePassword": "password1"}
refused("CloudHsmClusterInvalidConfigurationException", "HSMs", kms.create_custom_key_store, **request)
hsm.create_hsm(ClusterId=cluster, AvailabilityZone="us-east-1b")
until_hsms(hsm, cluster, 2)
refused("CloudHsmClusterNotFoundException", "cluster-", kms.create_custom_key_store, **{**request, "CloudHsmClusterId": "cluster-abcdefg2345"})
refused("IncorrectTrustAnchorException", "customerCA", kms.create_custom_key_store,
        **{**request, "TrustAnchorCertificate": read("customer-cluster.crt")})
store = kms.create_custom_key_store(**request)["CustomKeyStoreId"]
# As people save it: with other line ends.
again = {**request, "TrustAnchorCertificate": anchor.replace("\n", "\r\n")}
assert kms.create_custom_key_store(**again)["CustomKeyStoreId"] == store
refused("CustomKeyStoreNameInUseException", "ours", kms.create_custom_key_store, **{**request, "KeyStorePassword": "password2"})
refused("CustomKeyStoreInvalidStateException", "ConnectCustomKeyStore", kms.create_key, Origin="AWS_CLOUDHSM", CustomKeyStoreId=store)

# A cluster from a backup of this one has the same keys, so it can replace it, but not serve a second key store.
clone = hsm.create_cluster(HsmType="hsm2m.medium", SubnetIds=SUBNETS, SourceBackupId=ready_backup(hsm, cluster)["BackupId"])["Cluster"]["ClusterId"]
for count, zone in enumerate(["us-east-1a", "us-east-1b"], 1):
    hsm.create_hsm(ClusterId=clone, AvailabilityZone=zone)
    until_hsms(hsm, clone, count)
refused("CloudHsmClusterInUseException", "backup history", kms.create_custom_key_store,
        **{**request, "CustomKeyStoreName": "second", "CloudHsmClusterId": clone})
for one in [clone, cluster]:
    kms.update_custom_key_store(CustomKeyStoreId=store, CloudHsmClusterId=one)

connect("FAILED", "USER_NOT_FOUND")
refused("CustomKeyStoreInvalidStateException", "Disconnect", kms.connect_custom_key_store, CustomKeyStoreId=store)
disconnect()
user("create", "--password", "password2")
connect("FAILED", "INVALID_CREDENTIALS")
disconnect()
with subprocess.Popen([os.environ["STRONGROOM"], "interactive", "--cluster", cluster], stdin=subprocess.PIPE, text=True,
                      stdout=subprocess.PIPE, env={**os.environ, "STRONGROOM_PIN": "password2"}) as somebody:
    somebody.stdin.write("login --username kmsuser --role crypto-user --password password2\n")
    somebody.stdin.flush()
    while "kmsuser" not in somebody.stdout.readline():
        pass
    connect("FAILED", "USER_LOGGED_IN")
    somebody.stdin.close()
disconnect()
kms.update_custom_key_store(CustomKeyStoreId=store, KeyStorePassword="password2")
connect("CONNECTED")

key = kms.create_key(Origin="AWS_CLOUDHSM", CustomKeyStoreId=store)["KeyMetadata"]
assert key["CloudHsmClusterId"] == cluster and key["Origin"] == "AWS_CLOUDHSM"
listed = strongroom("key", "list", "--cluster", cluster, "--verbose", **OFFICER)
assert key["Arn"] in listed, listed
blob = kms.encrypt(KeyId=key["KeyId"], Plaintext=b"text")["CiphertextBlob"]
data_key = kms.generate_data_key(KeyId=key["KeyId"], KeySpec="AES_256")
assert kms.decrypt(CiphertextBlob=data_key["CiphertextBlob"])["Plaintext"] == data_key["Plaintext"]
assert len(kms.generate_random(NumberOfBytes=10, CustomKeyStoreId=store)["Plaintext"]) == 10
for request in [{"KeySpec": "RSA_2048", "KeyUsage": "SIGN_VERIFY"}, {"MultiRegion": True}]:
    refused("UnsupportedOperationException", "symmetric", kms.create_key, Origin="AWS_CLOUDHSM", CustomKeyStoreId=store, **request)
refused("UnsupportedOperationException", "origin is AWS_CLOUDHSM", kms.enable_key_rotation, KeyId=key["KeyId"])

# The HSMs fail, and with them KMS.
nodes = ["0", "1"]
for node in nodes:
    strongroom("fault", "node", "stop", node, "--cluster", cluster)
refused("KMSInvalidStateException", "communicate", kms.decrypt, CiphertextBlob=blob)
strongroom("fault", "node", "start", "1", "--cluster", cluster)
assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"text"
refused("CloudHsmClusterInvalidConfigurationException", "HSMs", kms.create_key, Origin="AWS_CLOUDHSM", CustomKeyStoreId=store)
strongroom("fault", "node", "start", "0", "--cluster", cluster)
until_hsms(hsm, cluster, 2)

refused("CustomKeyStoreHasCMKsException", "keys", kms.delete_custom_key_store, CustomKeyStoreId=store)
disconnect()
assert kms.describe_key(KeyId=key["KeyId"])["KeyMetadata"]["KeyState"] == "Unavailable"
refused("KMSInvalidStateException", "is unavailable", kms.decrypt, CiphertextBlob=blob)
connect("CONNECTED")
assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"text"
disconnect()

# Calls at the same moment don't lose the password, nor the last word.
def rename():
    kms.update_custom_key_store(CustomKeyStoreId=store, NewCustomKeyStoreName=f"ours {time.monotonic()}")


def change(operation):
    operation(CustomKeyStoreId=store)


for _ in range(10):
    together(*[lambda: change(kms.connect_custom_key_store)] * 3, rename, rename)
    until("CONNECTED", lambda: described()["ConnectionState"] == "CONNECTED")
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"text"
    disconnect()
    change(kms.connect_custom_key_store)
    disconnect()

# KMS has changed the password. Too many wrong ones lock the user.
user("change-password", "--password", "password3")
kms.update_custom_key_store(CustomKeyStoreId=store, KeyStorePassword="password4")
for _ in range(20):
    kms.connect_custom_key_store(CustomKeyStoreId=store)
    error = until("an outcome", lambda: described().get("ConnectionErrorCode"))
    disconnect()
    if error == "USER_LOCKED_OUT":
        break
    assert error == "INVALID_CREDENTIALS", error
assert error == "USER_LOCKED_OUT", error
user("change-password", "--password", "password4")
connect("CONNECTED")
disconnect()

# A cluster that was deleted.
for one in hsm.describe_clusters(Filters={"clusterIds": [cluster]})["Clusters"][0]["Hsms"]:
    hsm.delete_hsm(ClusterId=cluster, HsmId=one["HsmId"])
until_hsms(hsm, cluster, 0)
kms.update_custom_key_store(CustomKeyStoreId=store, NewCustomKeyStoreName="gone")
connect("FAILED", "INSUFFICIENT_CLOUDHSM_HSMS")
disconnect()
hsm.delete_cluster(ClusterId=cluster)
connect("FAILED", "CLUSTER_NOT_FOUND")
