"""Adapts the AWS clients of a Python program. With `--aws`, `run` and `explore` put this file first in PYTHONPATH.

It installs the hook for moto, and for `explore` saves the stacks of AWS calls. No library of Strongroom runs in an AWS
client. The daemon records each call with the SDK's invocation ID, so that is the name of the stack's file.
"""

import faulthandler
import os
import sys

HEADER = b"\r\namz-sdk-invocation-id: "
FOLDER = os.environ.get("STRONGROOM_STACKS")


def save_stack(event: str, arguments: "tuple[object, ...]") -> None:
    if event != "http.client.send" or not isinstance(arguments[1], bytes):
        return
    invocation = arguments[1][:16384].partition(HEADER)[2].partition(b"\r\n")[0]
    if not FOLDER or not invocation.replace(b"-", b"").isalnum():
        return
    import contextlib
    import traceback

    with contextlib.suppress(OSError), open(os.path.join(FOLDER, invocation.decode()), "xb") as file:
        for frame, line in traceback.walk_stack(sys._getframe(1)):
            code = frame.f_code
            file.write(os.fsencode(f"python\t{line}\t{code.co_name}\t{code.co_filename}\n"))


def import_shadowed() -> None:
    """Runs the `sitecustomize` that Python would have found without this one."""
    sys.path.remove(os.path.dirname(__file__))
    own = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ModuleNotFoundError:
        sys.modules[__name__] = own


# The scripts of a system may run with a Python before 3.8, which can use neither.
if hasattr(sys, "addaudithook"):
    __import__("strongroom_moto_hook").install()
    if FOLDER:
        sys.addaudithook(save_stack)
        # Its message is the only sign that a worker has crashed.
        faulthandler.enable(2)
import_shadowed()
