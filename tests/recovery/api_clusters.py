"""Clusters of the CloudHSM API, and key stores of KMS in them."""

from installation import PIN, SUBNETS, wait_until

OFFICER = {"pin": "admin:officers-secret", "role": "admin"}


def described(home, name):
    return next(iter(home.api("cloudhsm", "DescribeClusters", Filters={"clusterIds": [name]})["Clusters"]), None)


def wait_for_cluster(home, name, condition):
    wait_until(lambda: condition(described(home, name)), lambda: described(home, name))
    return described(home, name)


def add_hsm(home, name, zone):
    home.api("cloudhsm", "CreateHsm", ClusterId=name, AvailabilityZone=f"us-east-1{zone}")
    return wait_for_cluster(home, name, lambda cluster: all(hsm["State"] == "ACTIVE" for hsm in cluster["Hsms"]))


def delete_hsms(home, name):
    for hsm in described(home, name)["Hsms"]:
        home.api("cloudhsm", "DeleteHsm", ClusterId=name, HsmId=hsm["HsmId"])
    wait_for_cluster(home, name, lambda cluster: not cluster["Hsms"])


def create_active_cluster(home):
    """Creates a cluster with two HSMs, and the crypto users of KMS and of the tests. Its CA is in `ca.crt`."""
    name = home.create_cloudhsm_cluster()
    (home.folder / "csr").write_text(add_hsm(home, name, "a")["Certificates"]["ClusterCsr"])
    anchor = home.shell("openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -keyout ca.key -subj /CN=ca | tee ca.crt")
    signed = home.shell("openssl x509 -req -days 3000 -in csr -CA ca.crt -CAkey ca.key")
    home.api("cloudhsm", "InitializeCluster", ClusterId=name, SignedCert=signed, TrustAnchor=anchor)
    wait_for_cluster(home, name, lambda cluster: cluster["State"] == "INITIALIZED")
    home.run(f"cluster activate --password officers-secret --cluster {name}")
    for user, password in (("kmsuser", "kmsusersecret"), PIN.split(":")):
        line = f"user create --username {user} --role crypto-user --password {password} --cluster {name}"
        home.as_user(line, **OFFICER)
    add_hsm(home, name, "b")
    return name


def clone_cluster(home, backup):
    """Creates a cluster without HSMs from a backup."""
    clone = home.api("cloudhsm", "CreateCluster", HsmType="hsm2m.medium", SubnetIds=SUBNETS, SourceBackupId=backup)
    return wait_for_cluster(home, clone["Cluster"]["ClusterId"], lambda one: one["State"] == "ACTIVE")["ClusterId"]


def change_connection(home, store, state):
    home.api("kms", "ConnectCustomKeyStore" if state == "CONNECTED" else "DisconnectCustomKeyStore", **store)
    wait_until(lambda: f"'{state}'" in str(home.api("kms", "DescribeCustomKeyStores", **store)), home.troubles)


def connect_key_store(home, name):
    """Creates a key store with a key in a cluster, and returns the members that name it."""
    anchor = (home.folder / "ca.crt").read_text()
    members = {"CloudHsmClusterId": name, "TrustAnchorCertificate": anchor, "KeyStorePassword": "kmsusersecret"}
    store = home.api("kms", "CreateCustomKeyStore", CustomKeyStoreName="own", **members)
    change_connection(home, store, "CONNECTED")
    home.create_kms_key(Origin="AWS_CLOUDHSM", **store)
    return store
