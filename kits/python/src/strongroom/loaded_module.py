"""The PKCS#11 module in this process.

A module reads its configuration in ``C_Initialize``. Clients call that once: python-pkcs11 keeps the module initialized
until the process ends, PyKCS11 as long as there is a ``PyKCS11Lib``. So a second cluster would go unnoticed.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from strongroom.system import loaded_library

_OK = 0

#: The modules that a client has initialised, and that a fault kept from being initialised again.
_owed: set[str] = set()


@contextmanager
def initialised_again(path: str) -> Iterator[None]:
    """Finalizes the module before the body, and initializes it after it, with the environment that the body has set.

    Does neither if this process hasn't loaded the module, or no client has initialized it. Clients notice nothing, but
    their sessions end.
    """
    module = loaded_library(path)
    if module is None:
        yield
        return
    was_initialised = module.C_Finalize(None) == _OK or path in _owed
    _owed.discard(path)
    try:
        yield
    finally:
        if was_initialised and module.C_Initialize(None) != _OK:
            _owed.add(path)
