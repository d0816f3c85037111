"""Installs one package from conda-forge. `cargo xtask tools` runs this: install_from_conda.py PACKAGE RELEASE FOLDER"""

import asyncio
import sys
import tempfile
from pathlib import Path

import rattler


async def install(package: str, release: str, folder: str) -> None:
    # The channel's index stays in the client's Python environment, not in the user's home directory.
    gateway = rattler.Gateway(cache_dir=Path(sys.prefix) / "index")
    machine = rattler.VirtualPackage.detect()
    records = await rattler.solve(["conda-forge"], [f"{package} =={release}"], gateway, virtual_packages=machine)
    # With conda's libgcc in the folder, the library under test could use that one instead of the system's.
    # MongoDB never loads that library, so it gets the libraries that it was built with.
    wanted = [record for record in records if package in (record.name.normalized, "mongodb")]
    # On the folder's file system, the client links the files instead of copying them.
    with tempfile.TemporaryDirectory(dir=folder) as cache:
        await rattler.install(wanted, folder, cache_dir=Path(cache), show_progress=False)


asyncio.run(install(*sys.argv[1:]))
