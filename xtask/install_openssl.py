"""Installs a release of OpenSSL from conda-forge. `cargo xtask tools` runs this: install_openssl.py RELEASE FOLDER"""

import asyncio
import sys
import tempfile
from pathlib import Path

import rattler


async def install(release: str, folder: str) -> None:
    # The channel's index stays in the client's Python environment, not in the user's home directory.
    gateway = rattler.Gateway(cache_dir=Path(sys.prefix) / "index")
    machine = rattler.VirtualPackage.detect()
    records = await rattler.solve(["conda-forge"], [f"openssl =={release}"], gateway, virtual_packages=machine)
    # With conda's libgcc in the folder, the library under test could use that one instead of the system's.
    openssl = [record for record in records if record.name.normalized == "openssl"]
    with tempfile.TemporaryDirectory() as cache:
        await rattler.install(openssl, folder, cache_dir=Path(cache), show_progress=False)


asyncio.run(install(*sys.argv[1:]))
