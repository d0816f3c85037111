"""In docs/guides/kms.md, a company shares a key with a provider, and takes it away again."""

from reader import Reader, main


class Kms(Reader):
    page = "docs/guides/kms.md"

    def follow(self):
        self.through("company kms encrypt", "CiphertextBlob")
        self.through("provider kms decrypt", "Dear reader")
        self.through("provider kms decrypt", "KMSInvalidStateException", "lost access")
        self.through("provider kms decrypt", "Dear reader")
        self.type("strongroom key list --cluster $ID --verbose", "arn:aws:kms:us-east-1:111111111111:key/")


if __name__ == "__main__":
    main()
