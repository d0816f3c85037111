"""Lets moto's ``mock_aws`` answer for the AWS services that Strongroom lacks.

moto recognizes calls by AWS's host names, but ``AWS_ENDPOINT_URL`` sends all calls to the daemon, so that none reaches
AWS. So a call gets AWS's host name only while moto is active, and the daemon's again once moto has seen it.

The command has a copy of this file for ``run`` and ``explore``, so it must not import the rest of the package.
"""

from __future__ import annotations

import functools
import os
import sys
from typing import Any

#: The services that stay with the daemon.
_OWN_SERVICES = ("acm-pca", "cloudhsmv2", "kms")


@functools.lru_cache(maxsize=1)
def install() -> None:
    """Adapts the clients that botocore creates from now on, as soon as the program imports moto."""
    if "moto" in sys.modules:
        _wrap_create_client()
    else:
        sys.meta_path.insert(0, _ImportWatcher())


class _ImportWatcher:
    def find_spec(self, name: str, *_: object) -> None:
        # Unlike the name moto, this one is only sought if moto and botocore are installed.
        if name == "moto.core":
            _wrap_create_client()


@functools.lru_cache(maxsize=1)
def _wrap_create_client() -> None:
    from botocore.session import Session

    original = Session.create_client

    @functools.wraps(original)
    def create_client(*arguments: Any, **options: Any) -> Any:
        client = original(*arguments, **options)
        daemon = os.environ.get("AWS_ENDPOINT_URL_CLOUDHSM_V2", "")
        if client.meta.endpoint_url == daemon and client.meta.service_model.service_name not in _OWN_SERVICES:
            client.meta.events.register("before-endpoint-resolution", _address_to_moto)
            client.meta.events.register_last("before-send", functools.partial(_address_to_daemon, daemon))
        return client

    Session.create_client = create_client


def _address_to_moto(builtins: dict[str, object], **_: object) -> None:
    stubber = getattr(sys.modules.get("moto.core.models"), "botocore_stubber", None)
    if getattr(stubber, "enabled", False):
        builtins["SDK::Endpoint"] = None


def _address_to_daemon(daemon: str, request: Any, **_: object) -> None:
    """Runs after moto's handler. If that has answered, botocore sends nothing."""
    path = request.url.partition("://")[2].partition("/")[2]
    request.url = f"{daemon}/{path}"
