"""A temporary cluster, and the ways in which each version of OpenSSL loads the engine or the provider.

To run the tests of a file: STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/openssl/test_key_files.py
"""

import sys
from pathlib import Path
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parent.parent / "support"))
from daemon import BIN, FULL, LIMIT, PASSWORD, PIN, USER, Daemon, DaemonCase, end, free_port, main, wait_until

__all__ = ["BIN", "LIMIT", "PASSWORD", "PIN", "USER", "end", "free_port", "main", "wait_until"]

LIBRARY = BIN / "libstrongroom_openssl.so"


class OpenSSL(NamedTuple):
    """An installation of OpenSSL."""

    version: str
    prefix: Path

    @property
    def program(self):
        path = self.prefix / "bin/openssl"
        assert path.is_file(), f"{path} is missing: run `cargo xtask tools --full`"
        return path

    @property
    def libcrypto(self):
        return "libcrypto.so.3" if self == DEBIAN else str(self.prefix / "lib/libcrypto.so")

    @property
    def setups(self):
        """Returns the names of the `SETUPS` that this version can load."""
        return {"1": ["engine"], "3": list(SETUPS), "4": PROVIDERS}[self.version[0]]


DEBIAN = OpenSSL("3.0", Path("/usr"))
# The tests run in the Python environment of the target directory.
V1_1_1, V3_2, V3_5, V4_0 = (
    OpenSSL(version, Path(sys.prefix).parent / "openssl" / version) for version in ("1.1.1", "3.2", "3.5", "4.0")
)
# Debian's has no ML-DSA.
INSTALLATIONS = [V1_1_1, DEBIAN, V3_2, V3_5, V4_0] if FULL else [DEBIAN, V3_5]
NEWEST = INSTALLATIONS[-1]

ENGINE = "engines = engine_list"
PROVIDER = "providers = provider_list"
# The lines of the first section of openssl.cnf, and the order of the providers.
SETUPS = {
    "engine": ([ENGINE], []),
    "provider-first": ([PROVIDER], ["cloudhsm", "default"]),
    "provider-last": ([PROVIDER], ["default", "cloudhsm"]),
    "both": ([ENGINE, PROVIDER], ["default", "cloudhsm"]),
}
PROVIDERS = ["provider-first", "provider-last"]


def configuration(modules, providers):
    """Returns an openssl.cnf. `openssl req` of 1.1.1 needs its last sections."""
    lines = ["openssl_conf = start", "[start]", *modules]
    lines += ["[engine_list]", "cloudhsm = hsm_engine"]
    lines += ["[hsm_engine]", "engine_id = cloudhsm", "default_algorithms = ALL", "init = 1"]
    lines += ["[provider_list]", *(f"{name} = {name}_provider" for name in providers)]
    lines += ["[default_provider]", "activate = 1", "[cloudhsm_provider]", "activate = 1"]
    lines += ["[req]", "distinguished_name = names", "[names]"]
    return "\n".join([*lines, ""])


class Cluster(Daemon):
    """A daemon whose folder also has the library and the files of `SETUPS`. By default programs run without them."""

    reported = ("OPENSSL_CONF",)

    def __init__(self, *options, **settings):
        super().__init__(*options, **settings)
        self.modules = self.root / "modules"
        self.modules.mkdir()
        (self.modules / "cloudhsm.so").symlink_to(LIBRARY)
        for name, setup in {**SETUPS, "plain": ([], [])}.items():
            (self.root / f"{name}.cnf").write_text(configuration(*setup))
        self.plain["OPENSSL_CONF"] = str(self.root / "plain.cnf")

    def environment(self, setup=None, **changes):
        """Returns an environment in which OpenSSL finds the library, and the library finds cluster and PIN.

        `setup` is one of `SETUPS`; without it the program must name the library. A change to `None` removes a variable.
        """
        variables = self.plain | {
            "OPENSSL_ENGINES": self.modules,
            "OPENSSL_MODULES": self.modules,
            "OPENSSL_CONF": self.root / f"{setup or 'plain'}.cnf",
            "STRONGROOM_CONFIG": self.config,
            "CLOUDHSM_PIN": PIN,
        }
        return {name: str(value) for name, value in (variables | changes).items() if value is not None}

    def openssl(self, *arguments, version=DEBIAN, **options):
        """Runs `openssl`, with the options of `run`."""
        return self.run(version.program, *arguments, **options)


class Case(DaemonCase):
    daemon = Cluster
