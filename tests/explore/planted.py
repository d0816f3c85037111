"""More programs of tests/explore/programs: servers, clients of AWS, and commands that meet an overloaded HSM."""

import shlex

from twelve import EC_KEY, Program, build

REQUEST = ["bash", "-c", 'read -r answer < "/dev/tcp/127.0.0.1/$STRONGROOM_PORT" && [ "$answer" = ok ]']
KMS_KEYS = shlex.join([*build("cloud.py"), "keys"])
AUTHORITY = shlex.join([*build("cloud.py"), "authority"])
CSR = "openssl req -newkey ec -pkeyopt group:P-256 -nodes -keyout server.key -out server.csr -subj /CN=localhost"
SIGNED = shlex.join([*build("kms_release.py"), "correct"])


class Command(Program):
    """A program that gets `--aws` if its function is one of AWS, such as `kms:Sign`."""

    def arguments(self, variant):
        return [*(["--aws"] if ":" in self.function else []), *super().arguments(variant)]


class Server(Command):
    def arguments(self, variant):
        arguments = super().arguments(variant)
        at = arguments.index("--")
        # A server that never recovers takes all of this time.
        recovery = ["--recovery", "2s"] if variant == "mistaken" else []
        return [*arguments[:at], *recovery, "--server", shlex.join(arguments[at + 1 :]), "--", *REQUEST]


PLANTED = [
    Server("dead_session.c", "lasting", "", "C_Sign", "restart", (EC_KEY,)),
    Server("prefork.c", "crash", "SIGABRT", "C_Sign", "error", (EC_KEY,)),
    Server("new_sessions.py", "lasting", "", "C_SignInit", "reinitialize", (EC_KEY,)),
    Server("kms_server.py", "lasting", "", "kms:Encrypt", "throttled", (KMS_KEYS,)),
    Command("retry_once.c", "silent", "C_Sign never succeeded", "C_Sign", "busy", (EC_KEY,)),
    Command("nightly_job.c", "silent", r"C_Sign|report\.sig", "C_OpenSession", "full", (EC_KEY,)),
    Command("kms_envelope.py", "silent", "Encrypt", "kms:Encrypt", "throttled", (KMS_KEYS,)),
    Command("kms_alias.py", "leftover", "key", "kms:CreateAlias", "stale"),
    Command("kms_release.py", "damage", r"release\.sig", "kms:Sign", "denied", (KMS_KEYS, SIGNED)),
    Command(
        "pca_enroll.py", "silent", r"GetCertificate|server\.crt", "acm-pca:GetCertificate", "stale", (AUTHORITY, CSR)
    ),
]
