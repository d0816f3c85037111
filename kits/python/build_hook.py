"""Puts the command, the PKCS#11 module and the OpenSSL library or Windows' key storage provider into the wheel.

If STRONGROOM_BIN_DIR is set, they are taken from that folder as they are. Otherwise cargo builds them.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class System(NamedTuple):
    """The files of a system's wheel."""

    command: str
    module: str
    #: The wheel's platform tag; None if it depends on the files.
    tag: str | None


LINUX = System("strongroom", "libstrongroom_pkcs11.so", None)
MACOS = System("strongroom", "libstrongroom_pkcs11.dylib", "macosx_13_0_arm64")
WINDOWS = System("strongroom.exe", "strongroom_pkcs11.dll", "win_amd64")
OPENSSL = "libstrongroom_openssl.so"
KSP = "strongroom_ksp.dll"

#: Machines by their number in an ELF header, as platform tags call them.
MACHINES = {62: "x86_64", 183: "aarch64", 21: "ppc64le", 22: "s390x", 243: "riscv64"}


class BinariesHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        ready = os.environ.get("STRONGROOM_BIN_DIR")
        system = {"darwin": MACOS, "win32": WINDOWS}.get(sys.platform, LINUX)
        if ready:
            system = next((one for one in (LINUX, MACOS, WINDOWS) if Path(ready, one.module).is_file()), system)
        files = take(Path(ready), system) if ready else build(self.root, system)
        build_data["shared_scripts"][str(files[system.command])] = system.command
        if system == WINDOWS:
            # The folder for data has no fixed place relative to that for scripts there.
            build_data["shared_scripts"] |= {str(file): name for name, file in files.items()}
        else:
            # The command looks for the module in ../lib.
            build_data["shared_data"][str(files[system.module])] = f"lib/{system.module}"
        if OPENSSL in files:
            # A wheel has no links, so the file has the name that OpenSSL looks for.
            build_data["shared_data"][str(files[OPENSSL])] = "lib/strongroom/cloudhsm.so"
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-{system.tag or platform([file.read_bytes() for file in files.values()])}"


def take(folder: Path, system: System) -> dict[str, Path]:
    """Returns the paths of the files in a folder, by their names. The OpenSSL library and the KSP are optional."""
    files = {name: folder / name for name in (system.command, system.module)}
    missing = [name for name, file in files.items() if not file.is_file()]
    if missing:
        raise SystemExit(
            f"STRONGROOM_BIN_DIR is {folder}, and there is no {' and no '.join(missing)} in it: correct or unset the "
            "variable"
        )
    return files | {name: folder / name for name in (OPENSSL, KSP) if (folder / name).is_file()}


def build(root: str, system: System) -> dict[str, Path]:
    """Builds the files with cargo, and returns their paths by their names."""
    if shutil.which("cargo") is None:
        raise SystemExit(
            "cargo, which builds Strongroom, isn't in PATH: install Rust, or set STRONGROOM_BIN_DIR to a directory "
            f"with {system.command} and {system.module}"
        )
    packages = ["--package=strongroom", "--package=strongroom-pkcs11"]
    packages += {LINUX: ["--package=strongroom-openssl"], WINDOWS: ["--package=strongroom-ksp"]}.get(system, [])
    command = ["cargo", "build", "--release", "--locked", *packages]
    # Nobody debugs these, and symbols make them seven times as large.
    smaller = ["--config=profile.release.debug=0", "--config=profile.release.strip=true"]
    # pip sets PYTHONPATH for this build, which would break linkers that are written in Python.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTHON")}
    built = subprocess.run(
        [*command, *smaller, "--message-format=json-render-diagnostics"],
        cwd=root,
        env=environment,
        stdout=subprocess.PIPE,
    )
    if built.returncode != 0:
        raise SystemExit(f"`{' '.join(command)}` failed with exit code {built.returncode}; its messages are above")
    # Cargo's settings can change the folder, so its messages tell the paths.
    messages = [json.loads(line) for line in built.stdout.splitlines()]
    files = [Path(name) for message in messages for name in message.get("filenames", ())]
    return {file.name: file for file in files if file.name in (system.command, system.module, OPENSSL, KSP)}


def platform(files: list[bytes]) -> str:
    """Returns the platform tag for the machine of these files, and the oldest glibc that has all symbols they need."""
    machine = MACHINES[int.from_bytes(files[0][18:20], "little")]
    versions = [tuple(map(int, found)) for file in files for found in re.findall(rb"\0GLIBC_(\d+)\.(\d+)", file)]
    if not versions:
        # Linked to another C library, such as musl: installable on this machine only.
        return f"linux_{machine}"
    major, minor = max(versions)
    return f"manylinux_{major}_{minor}_{machine}"
