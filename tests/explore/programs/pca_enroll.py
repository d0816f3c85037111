"""Gets a certificate from Private CA, and waits for it. The mistake: it ends with success if that isn't issued yet."""

import hashlib
import sys
import time
from pathlib import Path

from cloud import client, save
from hsm import MISTAKEN

pca = client("acm-pca")
authority, request = Path("authority.arn").read_text(), Path("server.csr").read_bytes()
issued = pca.issue_certificate(
    CertificateAuthorityArn=authority,
    Csr=request,
    SigningAlgorithm="SHA256WITHECDSA",
    Validity={"Type": "DAYS", "Value": 7},
    # The next run gets the certificate that this one fails to fetch.
    IdempotencyToken=hashlib.sha256(request).hexdigest()[:32],
)["CertificateArn"]
for attempt in range(5):
    try:
        answer = pca.get_certificate(CertificateAuthorityArn=authority, CertificateArn=issued)
        save("server.crt", answer["Certificate"].encode())
        break
    except pca.exceptions.RequestInProgressException:
        if MISTAKEN:
            break
        time.sleep(0.1 * 2**attempt)
else:
    sys.exit("the certificate isn't issued yet")
