"""A copy of the PKCS#11 module that is bound to one cluster.

A process has one state for each library, so two clusters need two files. The module recognizes the
copy's name, and reads the ``client.toml`` beside it instead of the environment.
"""

from __future__ import annotations

import os
import shutil
import threading
from pathlib import Path

from strongroom import system
from strongroom.command import StrongroomError

#: The name that pkcs11-shim/src/library_name.rs recognizes.
_FILE_STEM = "strongroom-bound"


class ModuleCopy:
    """The copy in a cluster's data directory. Most tests need none, so its first use creates it."""

    def __init__(self, module: str, home: str) -> None:
        self._module = module
        self._path = Path(home, _FILE_STEM + Path(module).suffix)
        self._lock = threading.Lock()

    def path(self) -> str | None:
        """Returns the copy's path, or None if its file system is mounted with noexec."""
        with self._lock:
            if not self._path.exists():
                self._create()
        return str(self._path) if os.access(self._path, os.X_OK) else None

    def release(self) -> None:
        """Closes the copy's sessions and connections, which clients keep until the process ends."""
        library = system.loaded_library(str(self._path))
        if library is not None:
            library.C_Finalize(None)
            system.free_directory_of(self._path)

    def _create(self) -> None:
        # A truncated library would crash the process that loads it.
        partial = self._path.with_suffix(f".{os.getpid()}")
        try:
            shutil.copyfile(self._module, partial)
            partial.chmod(0o755)
            partial.replace(self._path)
        except OSError as error:
            raise StrongroomError(f"the module can't be copied to {self._path}: {error.strerror}") from None
