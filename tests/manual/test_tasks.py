"""The concepts page, and the short guides to rotating a key, upgrading and troubleshooting."""

from reader import MODULE, UP, Reader, main

SIGN = f"echo hello | pkcs11-tool --module {MODULE} --pin app:1234-secret --sign --mechanism ECDSA-SHA256"


class Concepts(Reader):
    page = "docs/start/concepts.md"

    def follow(self):
        self.through("strongroom run", r"^1 +running", r"^admin +admin", r"^app +crypto-user")


class KeyRotation(Reader):
    page = "docs/guides/key-rotation.md"

    def follow(self):
        sign = "strongroom crypto sign ecdsa --hash-function sha256 --data aGVsbG8= --key-filter attr.label="
        self.through("--value signer-1")
        self.through("attr.label=signer-2 --name label")
        # The public key that was handed out belongs to the pair that now has the old label.
        self.type("strongroom key generate-file --encoding pem --path now.pem --filter attr.label=signer")
        self.type("cmp now.pem signer-2.pem")

        self.type(f"{sign}signer-1")
        self.through("--name sign")
        self.type(f"{sign}signer-1", "CKR_KEY_FUNCTION_NOT_PERMITTED", ok=False)
        self.type(f"{sign}signer")

        self.through("key delete --pair")
        self.through("key delete --filter")
        labels = "strongroom key list | jq -r '.data.matched_keys[].attributes.label' | sort | xargs"
        self.type(labels, r"^orders-2 signer signer\s*$")


class Upgrading(Reader):
    page = "docs/guides/upgrading.md"

    def follow(self):
        self.type(UP)
        self.type("strongroom key generate-symmetric aes --label kept --key-length-bytes 32")
        self.through("backup create")
        self.type("strongroom key list", "kept")
        self.type("strongroom key delete --filter attr.label=kept")

        # The copy is a way back.
        self.through("strongroom down")
        self.type('rm -r "$data" && mv "$data.before-upgrade" "$data" && strongroom up')
        self.type("strongroom key list", "kept")


class Troubleshooting(Reader):
    page = "docs/guides/troubleshooting.md"

    def follow(self):
        log = f"STRONGROOM_LOG=warn pkcs11-tool --module {MODULE} --list-slots"
        self.type(log, r"no client\.toml found", r"troubleshooting\.md#no-token-is-found")
        self.type(UP)
        self.through("trace errors")
        self.type("strongroom down")
        self.through("--list-slots", "no node of cluster .* can be reached")

        self.type(UP)
        self.through("--sign", "CKR_KEY_FUNCTION_NOT_PERMITTED", ok=False)
        self.through("trace errors", "CKA_SIGN", "demo", "user app", "pkcs11-tool")
        self.type(
            "strongroom key set-attribute --filter attr.label=demo attr.class=private-key --name sign --value true"
        )
        self.type(f"{SIGN} --id 0d --output-file signature")

        self.placeholders = {"pytest": "sh -c 'pkcs11-tool --module $PKCS11_MODULE --pin $PKCS11_PIN -O'"}
        self.through("trace summary", "C_Login")


if __name__ == "__main__":
    main()
