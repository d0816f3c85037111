"""The commands for keys and signatures, which stand in for those of cloudhsm-cli."""

import base64
import hashlib
import json
import re

import replay
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_pem_public_key,
)
from daemon import BIN, PIN
from outcome import attempt, each, flag
from samples import ec_key, rsa_key

DATA = "aGVsbG8="
USAGES = "--public-attributes verify=true --private-attributes sign=true"
HALVES = ("public", "private")


class KeyCommands:
    """Short forms of commands. Each key gets a new label."""

    @classmethod
    def label(cls):
        return f"key-{next(cls.cluster.numbers)}"

    def aes(self, options="", size=32, **variables):
        line = f"key generate-symmetric aes --label {self.label()} --key-length-bytes {size} {options}"
        return self.command(line, **variables)["key"]

    @classmethod
    def pair(cls, options="ec --curve secp256r1"):
        """Returns the two keys by `public` and `private`."""
        line = f"key generate-asymmetric-pair {options} --public-label {cls.label()} --private-label {cls.label()}"
        answer = cls.command(line)
        return {half: answer[f"{half}_key"] for half in HALVES}

    def change(self, key, name, value):
        return attempt(self.command, f"key set-attribute --filter {reference(key)} --name {name} --value {value}")

    def sign(self, algorithm, key, options="", data=DATA):
        return self.command(f"crypto sign {algorithm} --key-filter {reference(key)} --data {data} {options}")[
            "signature"
        ]


class Attributes(KeyCommands, replay.ReplayCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.ec = cls.pair("ec --curve secp224r1")
        cls.rsa = cls.pair("rsa --modulus-size-bits 2048 --public-exponent 65537")

    def replay_cli_aes_defaults(self):
        return true_flags(self.aes())

    def replay_cli_private_key_defaults(self):
        return true_flags(self.ec["private"])

    def replay_cli_public_key_defaults(self):
        return true_flags(self.ec["public"])

    def replay_cli_attribute_names(self):
        return {half: " ".join(sorted(key["attributes"])) for half, key in self.ec.items()}

    def replay_cli_ec_key_length(self):
        keys = {f"{half} secp224r1": key for half, key in self.ec.items()}
        keys["private secp384r1"] = self.pair("ec --curve secp384r1")["private"]
        return {name: length(key) for name, key in keys.items()}

    def replay_cli_rsa_key_length(self):
        private = length(self.rsa["private"])
        return {
            "public 2048": length(self.rsa["public"]),
            "public 4096": length(self.import_public_rsa(4096)["key"]),
            # Each of the key's numbers can be a byte longer or shorter in DER.
            "private 2048": "about 1217" if abs(int(private) - 1217) < 10 else private,
        }

    def replay_cli_check_value(self):
        outcomes = {}
        for name, pair in {"EC": self.ec, "RSA": self.rsa}.items():
            path = self.cluster.file()
            self.command(f"key generate-file --encoding pem --filter {reference(pair['public'])} --path {path}")
            spki = load_pem_public_key(path.read_bytes()).public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
            names = {f"0x{hashlib.sha1(spki).hexdigest()[:6]}": "3 bytes of the SHA-1 of the SubjectPublicKeyInfo"}
            for half, key in pair.items():
                outcomes[f"{half} {name}"] = names.get(key["attributes"].get("check-value"), "another value")
        return outcomes

    def replay_cli_point_and_id(self):
        attributes = self.ec["public"]["attributes"]
        is_der = re.fullmatch("0x043904[0-9a-f]{112}", attributes["ec-point"])
        return {"ec-point": "a DER octet string" if is_der else attributes["ec-point"], "id": attributes["id"]}

    def replay_cli_key_reference(self):
        return re.sub("^0x[0-9a-f]{16}$", "0x and 16 hexadecimal digits", self.ec["private"]["key-reference"])

    def replay_cli_not_extractable(self):
        options = "rsa --modulus-size-bits 2048 --public-exponent 65537 --private-attributes extractable=false"
        return true_flags(self.pair(options)["private"])

    def replay_cli_token_attribute(self):
        outcomes = each(lambda half: self.pair(f"ec --curve secp256r1 --{half}-attributes token=true"), HALVES)
        return outcomes | {"AES": attempt(self.aes, "--attributes token=true")}

    def replay_cli_ec_usages(self):
        pair = self.pair("ec --curve secp224r1 --public-attributes encrypt=true --private-attributes decrypt=true")
        return {half: " ".join(re.findall(r"\w+crypt", true_flags(key))) for half, key in pair.items()}

    def replay_cli_list_as_admin(self):
        return ", ".join(sorted(paths(self.command("key list --verbose --login-role admin")["matched_keys"][0])))

    def replay_cli_import_private_pem(self):
        path = self.cluster.file(ec_key("P-256").private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        line = f"key import pem --label {self.label()} --path {path}"
        return each(self.command, {"without a type": line, "with a type": f"{line} --key-type-class ec-private"})

    def replay_cli_import_public_pem(self):
        key = self.import_public_rsa(2048)["key"]
        found = {"key-length-bytes": length(key), "public-exponent": key["attributes"]["public-exponent"]}
        return found | {"local": flag(key["attributes"]["local"])}

    def replay_cli_import_message(self):
        return self.import_public_rsa(2048).get("message", "absent")

    def replay_cli_set_extractable(self):
        return self.change(self.aes("--attributes extractable=false"), "extractable", "true")

    def replay_cli_set_never_extractable(self):
        return self.change(self.aes("--attributes extractable=false"), "never-extractable", "false")

    def replay_cli_set_attributes(self):
        key = self.aes()
        free = {"label": "new", "id": "0x01", "encrypt": "true", "sign": "false"}
        outcomes = {"label, id or a usage": {name: self.change(key, name, value) for name, value in free.items()}}
        for *names, last in (["sensitive", "private", "token"], ["extractable", "destroyable", "modifiable"]):
            changes = {name: self.change(key, name, "false") for name in [*names, last]}
            outcomes[f"{', '.join(names)} or {last} to false"] = changes
        return outcomes

    def import_public_rsa(self, bits):
        pem = rsa_key(bits).public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        line = f"key import pem --key-type-class rsa-public --label {self.label()} --path"
        return self.command(line, self.cluster.file(pem))


class Lists(KeyCommands, replay.ReplayCase):
    options = ("--listen",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for _ in range(6):
            cls.pair()

        for name in ("cloudhsm-cli", "configure-cli"):
            (cls.cluster.root / name).symlink_to(BIN / "strongroom")
        login = {"CLOUDHSM_ROLE": "crypto-user", "CLOUDHSM_PIN": PIN}
        cls.env = cls.cluster.plain | login | {"CLOUDHSM_CONFIG_FILENAME": str(cls.cluster.file())}
        node = ["-a", cls.cluster.up["nodes"][0]["address"], "--hsm-ca-cert", cls.cluster.up["hsm_ca_cert"]]
        cls.cluster.run("./configure-cli", *node, env=cls.env)

    def page(self, options=""):
        """Lists keys under AWS's name. Under its own, the command has pages only on request."""
        return replay.data_of(self.cluster.run("./cloudhsm-cli", "key", "list", *options.split(), env=self.env).stdout)

    def replay_cli_list_first_page(self):
        page = self.page()
        [shape] = {", ".join(sorted(paths(key))) for key in page["matched_keys"]}
        counts = {name: json.dumps(page[name]) for name in ("total_key_count", "returned_key_count")}
        return {"matched_keys": f"{len(page['matched_keys'])} of {shape}", **counts}

    def replay_cli_list_next_token(self):
        cases = {options: options.removeprefix("no options") for options in self.observation.answer}
        return each(self.next_token, cases)

    def replay_cli_list_last_page(self):
        return self.next_token("--max-items 12")

    def replay_cli_ambiguous_filter(self):
        return attempt(self.command, "key delete --filter attr.key-type=ec")

    def next_token(self, options):
        page = self.page(options)
        return json.dumps(page["next_token"]) if "next_token" in page else "absent"


class Operations(KeyCommands, replay.ReplayCase):
    def replay_cli_wrap(self):
        filters = f"--payload-filter {reference(self.aes(size=16))}"
        filters += f" --wrapping-filter {reference(self.aes('--attributes wrap=true'))}"
        answer = self.command(f"key wrap aes-pkcs5-pad {filters}")
        wrapped = base64.b64decode(answer["wrapped_key_data"])
        return {"fields": " ".join(sorted(answer)), "wrapped_key_data": f"{len(wrapped)} bytes"}

    def replay_cli_verify_ecdsa(self):
        pair = self.pair(f"ec --curve secp256r1 {USAGES}")
        options = "--hash-function sha256"
        signature = self.sign("ecdsa", pair["private"], options)
        cases = {"right data": DATA, "wrong data": "AAAA"}
        return each(lambda data: self.verify("ecdsa", pair["public"], signature, options, data), cases)

    def replay_cli_ml_dsa(self):
        pair = self.pair(f"ml-dsa --mldsa-algorithm ML-DSA-44 {USAGES}")
        for data_type, data in {"raw": DATA, "external-mu": base64.b64encode(bytes(64)).decode()}.items():
            options = f"--hash-function shake256 --data-type {data_type}"
            self.verify("ml-dsa", pair["public"], self.sign("ml-dsa", pair["private"], options, data), options, data)

    def replay_cli_ml_dsa_attributes(self):
        outcomes = {}
        for level in (44, 65):
            for half, key in self.pair(f"ml-dsa --mldsa-algorithm ML-DSA-{level}").items():
                names = [str(key["attributes"].get(name)) for name in ("key-type", "mldsa-algorithm")]
                outcomes[f"{half} {level}"] = " ".join([*names, length(key)])
        return outcomes

    # This one removes a node, so it comes last.
    def replay_cli_sign_after_hsm_deletion(self):
        key = self.pair(f"ec --curve secp256r1 {USAGES}")["private"]
        self.command("node remove 1")
        return attempt(self.sign, "ecdsa", key, "--hash-function sha256")

    def verify(self, algorithm, key, signature, options, data):
        line = f"crypto verify {algorithm} --key-filter {reference(key)} --data {data} --signature {signature}"
        return self.command(f"{line} {options}")["message"]


class NonFips(KeyCommands, replay.ReplayCase):
    mode = "NON_FIPS"

    def replay_cli_ed25519(self):
        key = self.pair(f"ec --curve ed25519 {USAGES}")["private"]
        self.sign("ed25519", key)
        self.sign("ed25519ph", key, "--data-type raw --hash-function sha512")

    def replay_cli_non_fips_state(self):
        return self.command("cluster hsm-info")["hsms"][0]["fips-state"]


class Hsm1(KeyCommands, replay.ReplayCase):
    hsm = "hsm1.medium"

    def replay_cli_set_attributes_hsm1(self):
        key = self.aes()
        return {"id": self.change(key, "id", "0x01"), "extractable": self.change(key, "extractable", "false")}

    def replay_cli_hsm_info_fields(self):
        return " ".join(sorted(self.command("cluster hsm-info")["hsms"][0]))

    def replay_cli_hsm_info_vendor(self):
        return self.command("cluster hsm-info")["hsms"][0]["vendor"]

    def replay_cli_fips_state(self):
        return self.command("cluster hsm-info")["hsms"][0]["fips-state"]


class OneHsm(KeyCommands, replay.ReplayCase):
    nodes = 1

    def replay_cli_generate_on_one_hsm(self):
        return attempt(self.aes)

    def replay_cli_coverage_on_one_hsm(self):
        config = self.config_with("key_availability_check = false")
        return self.aes(STRONGROOM_HOME=None, STRONGROOM_CONFIG=config)["key-info"]["cluster-coverage"]


def reference(key):
    return f"key-reference={key['key-reference']}"


def length(key):
    return json.dumps(key["attributes"].get("key-length-bytes"))


def true_flags(key):
    return " ".join(name for name, value in sorted(key["attributes"].items()) if value is True)


def paths(value, prefix=""):
    """Returns the names of the values in nested objects, such as `attributes.label`."""
    if not isinstance(value, dict):
        return [prefix.removesuffix(".")]
    return [path for name, inner in value.items() for path in paths(inner, f"{prefix}{name}.")]


if __name__ == "__main__":
    replay.main()
