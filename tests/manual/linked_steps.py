"""The steps that several guides link to, typed from the one page that has them."""

import pages
from reader import Reader
from terminal import Unseen

PASSPHRASE = ("pass phrase", Unseen("of-the-authority"))


def start_api(reader: Reader) -> None:
    """Starts the AWS APIs, and sets the variables of their clients."""
    for command in pages.commands("docs/guides/cloudhsm-api.md", "Starting the API"):
        reader.type(command.text)


def sign_csr(reader: Reader) -> None:
    """Creates `customerCA.crt`, and `signed.crt` from `cluster.csr`."""
    create, sign = pages.commands("docs/guides/cluster-certificates.md", "Signing the CSR")
    reader.type(create.text, answers=[PASSPHRASE, PASSPHRASE])
    reader.type(sign.text, answers=[PASSPHRASE])
