"""Installs one package from conda-forge.

`cargo xtask tools` runs this: install_from_conda.py PACKAGE RELEASE FOLDER [win-64]
"""

import asyncio
import sys
import tempfile
from pathlib import Path

import rattler


async def install(package: str, release: str, folder: str, other_platform: str = "") -> None:
    # The channel's index stays in the client's Python environment, not in the user's home directory.
    gateway = rattler.Gateway(cache_dir=Path(sys.prefix) / "index")
    platform = rattler.Platform(other_platform) if other_platform else rattler.Platform.current()
    name, version, build = rattler.PackageName("__win"), rattler.Version("10"), rattler.BuildString("0")
    windows = [rattler.GenericVirtualPackage(name, version, build)]
    records = await rattler.solve(
        ["conda-forge"],
        [f"{package} =={release}"],
        gateway,
        platforms=[platform, rattler.Platform("noarch")],
        virtual_packages=windows if platform.is_windows else rattler.VirtualPackage.detect(),
    )
    if other_platform:
        # This system has no libraries for another platform.
        wanted = [record for record in records if record.subdir == other_platform]
    else:
        # With conda's libgcc in the folder, the library under test could use that one instead of the system's.
        # MongoDB and the AWS CLI never load that library, so they get all their dependencies.
        wanted = [record for record in records if package in (record.name.normalized, "awscli", "mongodb")]
    # On the folder's file system, the client links the files instead of copying them.
    with tempfile.TemporaryDirectory(dir=folder) as cache:
        await rattler.install(wanted, folder, cache_dir=Path(cache), platform=platform, show_progress=False)


asyncio.run(install(*sys.argv[1:]))
