"""Runs the tests of python-pkcs11 in Python for Windows, and prints their outcomes. main.rs judges them."""

import sys

from machine import LIMIT, PIN, TESTS, Cluster, wine

SUITE = wine.FOLDER.parent / "suites/python-pkcs11"
OFFICER_PASSWORD = "officer-password"

wine.isolate()
with Cluster("--officer-password", OFFICER_PASSWORD) as cluster:
    variables = {
        "PKCS11_MODULE": cluster.machine.module,
        "PKCS11_TOKEN_LABEL": cluster.up["token_label"],
        "PKCS11_TOKEN_PIN": PIN,
        "PKCS11_TOKEN_SO_PIN": f"admin:{OFFICER_PASSWORD}",
        # The suite skips its tests of certificates without this program.
        "OPENSSL_PATH": wine.installed("python/Library/bin/openssl.exe").parent,
        "PYTHONPATH": [wine.installed("site"), SUITE],
    }
    ended = cluster.python(TESTS / "clients/suites/suite.py", variables=variables, folder=SUITE, limit=5 * LIMIT)
print(ended.stdout)
print(ended.stderr, file=sys.stderr)
