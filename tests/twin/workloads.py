"""Runs the tests of python-pkcs11 and commands of pkcs11-tool on a token. Each case passes, fails or is skipped.

usage: workloads.py NAME OUTPUT.json

NAME is a token or a profile, as for tokens.py. The output has the verdict and the last error of each case.
"""

import collections
import json
import multiprocessing
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import tokens

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from daemon import WERROR

HERE = Path(__file__).resolve().parent
CASES = 184
# The seconds after which a case has failed, and after which a file of tests ends the measurement.
CASE_LIMIT, FILE_LIMIT = 100, 500

SUITE = tokens.BIN.parent / "suites/python-pkcs11"
SUITE_FILES = ["dh", "dsa", "rsa", "aes", "des", "digest", "ecc", "iterators", "public_key_external", "sessions"]
SUITE_FILES += ["threading", "x509"]
# These tests never call the module, so they would agree on all tokens.
WITHOUT_TOKEN = "RSAUtilTests"

# The commands are lines for the shell, after these functions. Later ones use the objects of earlier ones.
FUNCTIONS = """
anonymous() { pkcs11-tool --module "$PKCS11_MODULE" "$@"; }
tool() { anonymous --login --pin "$STRONGROOM_PROBE_PIN" "$@"; }
sign() { tool --sign "$@" -o signature && tool --verify "$@" --signature-file signature | grep 'is valid'; }
encrypt() {
    input=$1; shift
    tool --encrypt --id 04 "$@" -i $input -o secret && tool --decrypt --id 04 "$@" -i secret -o out && cmp out $input
}
wrap() {
    new_id=$1; shift
    tool --wrap --id 05 --application-id 04 "$@" -o wrapped &&
        tool --unwrap --id 05 --application-id $new_id "$@" -i wrapped --key-type AES:
}
IV=00000000000000000000000000000000
"""
COMMANDS = """\
tool --keypairgen --id 01 --label rsa --key-type rsa:2048
tool --keypairgen --id 02 --label ec --key-type EC:prime256v1
tool --test
tool --keypairgen --id 03 --label ed --key-type EC:edwards25519
tool --keygen --id 04 --label aes --key-type AES:32 --extractable
tool --keygen --id 05 --label kek --key-type AES:32 --usage-wrap
tool --keygen --id 06 --label mac --key-type GENERIC:32 --usage-sign
tool --keypairgen --id 10 --key-type rsa:1024
tool --keypairgen --id 11 --key-type EC:secp384r1
tool --keypairgen --id 12 --key-type EC:secp256k1
tool --keypairgen --id 13 --key-type EC:brainpoolP256r1
tool --keypairgen --id 14 --key-type EC:prime256v1 --usage-derive
tool --keypairgen --id 15 --key-type rsa:2048 --usage-wrap
tool --keypairgen --id 16 --key-type EC:prime256v1 --extractable --usage-sign
tool --keypairgen --id 17 --key-type EC:prime256v1 --always-auth
tool --keypairgen --id 18 --key-type EC:prime256v1 --allowed-mechanisms ECDSA
tool --keygen --id 20 --key-type AES:16 --sensitive --private
tool --keygen --id 21 --key-type DES3:24
tool --keygen --id 22 --key-type AES:24 --usage-decrypt --private
sign --id 01 -m RSA-PKCS -i short
sign --id 01 -m SHA256-RSA-PKCS -i long
sign --id 01 -m SHA384-RSA-PKCS-PSS -i short
sign --id 01 -m RSA-PKCS-PSS --hash-algorithm SHA256 -i short
sign --id 02 -m ECDSA -i short
sign --id 02 -m ECDSA-SHA256 -i long
sign --id 03 -m EDDSA -i short
sign --id 06 -m SHA256-HMAC -i long
encrypt short -m AES-ECB
encrypt long -m AES-CBC --iv $IV
encrypt short -m AES-CBC-PAD --iv $IV
wrap 30 -m AES-KEY-WRAP
wrap 31 -m AES-CBC --iv $IV
tool --write-object rsa.der --type privkey --id 40 --label w0
tool --write-object ec.der --type privkey --id 41 --label w1
tool --write-object rsa.pub.der --type pubkey --id 42 --label w2
tool --write-object ec.pub.der --type pubkey --id 43 --label w3
tool --write-object cert.der --type cert --id 44 --label w4
tool --write-object short --type data --id 45 --label w5
tool --write-object short --type secrkey --key-type AES:32 --id 46 --label w6
tool --read-object --type pubkey --id 01 -o out
tool --read-object --type pubkey --id 02 -o out
tool --read-object --type cert --id 44 -o out
tool --read-object --type data --label w5 -o out
tool --read-object --type secrkey --id 04 -o out
tool --read-object --type secrkey --id 05 -o out
tool --derive --id 14 -m ECDH1-DERIVE -i ec.pub.der -o out
tool --generate-random 32 -o out
tool --list-objects
anonymous --list-objects
tool --set-id 99 --type privkey --id 02
tool --delete-object --type privkey --id 01
""".splitlines()
MAKE_INPUTS = """
openssl req -x509 -newkey rsa:2048 -noenc -keyout rsa.pem -subj /CN=example -outform DER -out cert.der
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out ec.pem
for key in rsa ec; do
    openssl pkey -in $key.pem -outform DER -out $key.der
    openssl pkey -in $key.pem -outform DER -out $key.pub.der -pubout
done
openssl rand -out short 32
openssl rand -out long 40000
"""


def measure(name):
    """Returns the outcome of each case, by its name. The commands and each file of tests get a fresh token."""
    assert SUITE.is_dir(), f"{SUITE} is missing: run `cargo xtask tools`"
    with tokens.temporary_folder("/tmp") as folder, ThreadPoolExecutor(2) as pool:
        adapter = build_adapter(folder)
        parts = [pool.submit(run_commands, name, adapter)]
        parts += [pool.submit(run_suite_file, name, adapter, file) for file in SUITE_FILES]
        outcomes = {case: found for part in parts for case, found in part.result().items()}
    assert len(outcomes) == CASES, f"{len(outcomes)} cases ran, not {CASES}"
    return outcomes


def tally(outcomes):
    """Returns how many cases have each verdict."""
    return collections.Counter(found["verdict"] for found in outcomes.values())


def outcome(verdict, error=""):
    return {"verdict": verdict, "error": error.strip()[-600:]}


def build_adapter(folder):
    adapter = str(folder / "adapter.so")
    flags = ["-Wall", "-Wextra", *WERROR, "-shared", "-fPIC", "-I/usr/include/p11-kit-1"]
    subprocess.run(["cc", *flags, "-o", adapter, HERE / "adapter.c", "-ldl"], check=True, timeout=tokens.LIMIT)
    return adapter


def run_commands(name, adapter):
    with tokens.fresh(name) as token:
        token.run("sh", "-ec", MAKE_INPUTS)
        return {f"pkcs11-tool: {line}": run_command(token, adapter, line) for line in COMMANDS}


def run_command(token, adapter, line):
    variables = {"PKCS11_MODULE": adapter}
    try:
        ended = token.run("sh", "-c", FUNCTIONS + line, variables=variables, check=False, limit=CASE_LIMIT)
    except subprocess.TimeoutExpired:
        return outcome("fail", f"no result after {CASE_LIMIT} s")
    return outcome("fail", ended.stdout + ended.stderr) if ended.returncode else outcome("pass")


def run_suite_file(name, adapter, file):
    with tokens.fresh(name) as token:
        variables = {"PKCS11_MODULE": adapter, "PKCS11_TOKEN_LABEL": tokens.LABEL, "PKCS11_TOKEN_PIN": token.pin}
        variables["PYTHONPATH"] = f"{SUITE}:{HERE}"
        output = token.folder / "outcomes.json"
        program = f"import workloads; workloads.run_tests('tests.test_{file}', '{output}')"
        token.run(sys.executable, "-B", "-c", program, variables=variables, limit=FILE_LIMIT)
        return json.loads(output.read_text())


def run_tests(module, output):
    """Runs a file of tests and saves the outcomes. This process must have the token's environment."""
    loader = unittest.TestLoader()
    classes = loader.loadTestsFromName(module)
    assert not loader.errors, loader.errors
    tests = [test for group in classes for test in group if type(test).__name__ != WITHOUT_TOKEN]
    Path(output).write_text(json.dumps({f"python-pkcs11: {test.id()}": run_in_child(test) for test in tests}))


def run_in_child(test):
    """Gives a test its own process, so that a crash or an open session can't change the next verdict."""
    context = multiprocessing.get_context("fork")
    results = context.SimpleQueue()
    child = context.Process(target=lambda: results.put(run_test(test)))
    child.start()
    child.join(CASE_LIMIT)
    child.kill()
    child.join(tokens.LIMIT)
    return outcome("fail", f"no result, exit code {child.exitcode}") if results.empty() else results.get()


def run_test(test):
    # Only a suite calls setUpClass.
    result = unittest.TestSuite([test]).run(unittest.TestResult())
    if failures := result.errors + result.failures + result.expectedFailures:
        return outcome("fail", failures[-1][1])
    return outcome("skip", result.skipped[-1][1]) if result.skipped else outcome("pass")


def save(name, output):
    outcomes = measure(name)
    Path(output).write_text(json.dumps(outcomes, indent=1) + "\n")
    print(f"{name}: {dict(tally(outcomes))}")


if __name__ == "__main__":
    sys.exit(save(*sys.argv[1:]) if len(sys.argv) == 3 else __doc__)
