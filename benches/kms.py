"""Measures KMS beside moto, with the same client. Run it with a Python that has moto[server]:

cargo build --release && python benches/kms.py target/release/strongroom
"""

import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

from beside_moto import client, servers

ROUNDS, CALLS = 7, 200


def main() -> None:
    with servers(sys.argv[1]) as ports:
        ours, theirs = (operations(client("kms", port)) for port in ports)
        for name, call in ours.items():
            pairs = [(milliseconds(call), milliseconds(theirs[name])) for _ in range(ROUNDS)]
            own_time, moto_time = (statistics.median(times) for times in zip(*pairs))
            print(f"{name}: {own_time:.2f} ms, moto {moto_time:.2f} ms, {moto_time / own_time:.1f} times as fast")


def operations(kms: Any) -> dict[str, Callable[[], object]]:
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    signer = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
    return {
        "GenerateDataKey": lambda: kms.generate_data_key(KeyId=key, KeySpec="AES_256", EncryptionContext={"a": "b"}),
        "Encrypt": lambda: kms.encrypt(KeyId=key, Plaintext=b"x" * 1000, EncryptionContext={"a": "b"}),
        "Sign": lambda: kms.sign(KeyId=signer, Message=b"x" * 1000, SigningAlgorithm="ECDSA_SHA_256"),
    }


def milliseconds(call: Callable[[], object]) -> float:
    start = time.perf_counter()
    for _ in range(CALLS):
        call()
    return (time.perf_counter() - start) * 1000 / CALLS


if __name__ == "__main__":
    main()
