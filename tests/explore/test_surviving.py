"""The examples of docs/guides/surviving-hsm-failures.md are parts of programs that survive what the page says."""

import re
import shlex
import textwrap
import unittest
from dataclasses import dataclass
from pathlib import Path

from planted import KMS_KEYS
from sandbox import FULL, Case, main
from twelve import EC_KEY, FILES, QUICK_JVM, VERIFY, build, expect_no_finding

ROOT = Path(__file__).resolve().parents[2]
KIT = ROOT / "kits/surviving"
PAGE = ROOT / "docs/guides/surviving-hsm-failures.md"
SUFFIXES = {"c": "c", "java": "java", "python": "py"}

# SunPKCS11 only shows keys that have a certificate.
KEYTOOL = (
    f"keytool {' '.join(f'-J{flag}' for flag in QUICK_JVM)} -alias signing -keystore NONE -storetype PKCS11"
    " -addprovider SunPKCS11 -providerArg hsm.cfg -storepass:env PKCS11_PIN"
)
JAVA_KEY = f"""
    printf 'name = HSM\\nlibrary = %s\\n' "$PKCS11_MODULE" > hsm.cfg
    {KEYTOOL} -genkeypair -keyalg EC -groupname secp256r1 -dname CN=signing
    {KEYTOOL} -exportcert -rfc | openssl x509 -pubkey -noout > public.pem
"""
JAVA_VERIFY = "openssl dgst -sha256 -verify public.pem -signature contract.sig contract.txt"
TRANSIENT = "error,logout,restart,removed,busy,full,no-session-keys,no-key,slow,code,node,broken"


@dataclass(frozen=True)
class Example:
    source: str
    options: tuple
    # The calls and failures of the default level.
    plans: tuple
    # It succeeds in spite of these failures, and may end with a clean error after those.
    survives: str
    gives_up: str
    operands: tuple = ("contract.txt", "contract.sig")
    # The command that sends a request, if it's a server.
    request: tuple = ()

    def arguments(self):
        if self.request:
            server = f"exec {shlex.join(build(KIT / self.source))} $STRONGROOM_SLOT $STRONGROOM_PORT"
            return ["--quick", *self.options, "--server", server, "--", *self.request]
        return ["--quick", *self.options, "--", *build(KIT / self.source), *self.operands]


def signing(key, check):
    """Returns the options for a signer. It finds an earlier result, which a failed run must not destroy."""
    return ("--setup", f"{FILES}; echo earlier > contract.sig; {key}", "--check", check)


RECONNECTS = (
    signing(EC_KEY, VERIFY),
    ("C_Sign,C_GetSlotList", "restart,reinitialize,other-slot"),
    f"{TRANSIENT},reinitialize,other-slot",
    "outage",
)
TWO_SIGNATURES = 'exec 3<>/dev/tcp/127.0.0.1/$STRONGROOM_PORT; printf text >&3; [ "$(wc -c <&3)" = 128 ]'
LOADS = "repeated,parallel,short-page,leading-zero"
RARE = "leading-zero,short-page"
EXAMPLES = {
    "c": Example("signer.c", *RECONNECTS),
    "python": Example("signer.py", *RECONNECTS),
    "java": Example(
        "Signer.java",
        signing(JAVA_KEY, JAVA_VERIFY),
        ("C_SignInit", "restart"),
        TRANSIENT,
        "outage,reinitialize,other-slot",
    ),
    "kms": Example(
        "create_key.py",
        ("--aws",),
        ("kms:CreateAlias", "stale,lost-reply"),
        "stale,lost-reply,slow",
        "error,throttled,denied,outage",
        ("alias/orders",),
    ),
    "server": Example(
        "server.c",
        ("--setup", f"{EC_KEY}; {EC_KEY}"),
        ("C_*", LOADS),
        LOADS,
        "error,outage,logout,restart,reinitialize",
        request=("bash", "-c", TWO_SIGNATURES),
    ),
    "jws": Example(
        "sign_all.py",
        ("--aws", "--setup", KMS_KEYS),
        ("kms:*", RARE),
        RARE,
        "error,throttled,denied,outage",
        ("alias/signing", "text"),
    ),
}


class Page(unittest.TestCase):
    def test_code_blocks_are_excerpts_of_the_programs(self):
        blocks = re.findall(r"^```(\w*)\n(.*?)^```$", PAGE.read_text(), re.DOTALL | re.MULTILINE)
        self.assertEqual({language for language, _ in blocks}, set(SUFFIXES))
        for language, block in blocks:
            sources = "".join(path.read_text() for path in KIT.glob(f"*.{SUFFIXES[language]}"))
            indented = ("\n" + textwrap.indent(block, " " * depth) for depth in (0, 4, 8))
            self.assertTrue(any(excerpt in sources for excerpt in indented), f"no program has this:\n{block}")


class Examples(Case):
    def survive(self, example):
        calls, failures = example.plans
        plans = ["--failures", example.survives] if FULL else ["--calls", calls, "--failures", failures]
        report = self.explore("--expect", "success", *plans, *example.arguments())
        expect_no_finding(report)
        self.assertNotRegex("\n".join(report["hints"]), "other slots|PKCS#11 2")

    def give_up(self, example):
        expect_no_finding(self.explore("--failures", example.gives_up, *example.arguments()))

    def end_at_deadline(self):
        report = self.explore("--calls", "C_Sign", "--failures", "hang", "--timeout", "1m", *EXAMPLES["c"].arguments())
        self.assertEqual([run["result"] for run in report["runs"]], ["error"])


for name, one in EXAMPLES.items():
    setattr(Examples, f"test_{name}_example_succeeds", lambda self, example=one: self.survive(example))
    if FULL:
        setattr(Examples, f"test_{name}_example_fails_cleanly", lambda self, example=one: self.give_up(example))
if FULL:
    Examples.test_c_example_ends_if_a_call_hangs = Examples.end_at_deadline

if __name__ == "__main__":
    main()
