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
from typing import Any, Literal, NamedTuple

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class System(NamedTuple):
    """The files of a system's wheel."""

    command: str
    module: str


LINUX = System("strongroom", "libstrongroom_pkcs11.so")
MACOS = System("strongroom", "libstrongroom_pkcs11.dylib")
WINDOWS = System("strongroom.exe", "strongroom_pkcs11.dll")
OPENSSL = "libstrongroom_openssl.so"
KSP = "strongroom_ksp.dll"

#: Machines by their number in an ELF header, as platform tags call them.
MACHINES = {62: "x86_64", 183: "aarch64", 21: "ppc64le", 22: "s390x", 243: "riscv64"}
#: Platform tags by the field `cputype` of a Mach-O header, and by the field `Machine` of a PE header.
MACOS_TAGS = {0x01000007: "macosx_13_0_x86_64", 0x0100000C: "macosx_13_0_arm64"}
WINDOWS_TAGS = {0x8664: "win_amd64", 0xAA64: "win_arm64"}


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
        build_data["tag"] = f"py3-none-{platform([file.read_bytes() for file in files.values()])}"


def take(folder: Path, system: System) -> dict[str, Path]:
    """Returns the paths of the files in a folder, by their names. The OpenSSL library and the KSP are optional."""
    files = {name: folder / name for name in (system.command, system.module)}
    missing = [name for name, file in files.items() if not file.is_file()]
    if missing:
        raise SystemExit(
            f"STRONGROOM_BIN_DIR is {folder}, and there is no {' and no '.join(missing)} in it: fix or unset the "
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
    binary = files[0]
    if binary.startswith(b"MZ"):
        header = int.from_bytes(binary[60:64], "little")
        return architecture(WINDOWS_TAGS, binary[header + 4 : header + 6])
    if binary.startswith(b"\xcf\xfa\xed\xfe"):
        return architecture(MACOS_TAGS, binary[4:8])
    # EI_DATA is 2 in a big-endian ELF file.
    machine = architecture(MACHINES, binary[18:20], "big" if binary[5:6] == b"\2" else "little")
    versions = [tuple(map(int, found)) for file in files for found in re.findall(rb"\0GLIBC_(\d+)\.(\d+)", file)]
    if not versions:
        # Linked to another C library, such as musl: installable on this machine only.
        return f"linux_{machine}"
    major, minor = max(versions)
    return f"manylinux_{major}_{minor}_{machine}"


def architecture(names: dict[int, str], field: bytes, order: Literal["little", "big"] = "little") -> str:
    """Returns the name for a header's field."""
    number = int.from_bytes(field, order)
    if number not in names:
        raise SystemExit(
            f"the binaries are for an unsupported architecture ({number:#x}): build them with Rust for x86-64 or "
            "64-bit Arm"
        )
    return names[number]
