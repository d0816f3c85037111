"""Calls the provider's table. Each line of standard input is a step with its arguments."""

import sys

from table import OVERWRITE, Table, outcome

ksp = Table()
handles = {}


def reload():
    """Unloads the DLL, as Windows may when it has no handles, and loads it again."""
    global ksp
    ksp.unload()
    ksp = Table()


STEPS = {
    "connect": lambda: handles.update(provider=ksp.open()),
    "create": lambda name=None: handles.update(key=ksp.create(handles["provider"], name)),
    "overwrite": lambda name: handles.update(key=ksp.create(handles["provider"], name, flags=OVERWRITE)),
    "open": lambda name: handles.update(key=ksp.open_key(handles["provider"], name)),
    "sign": lambda: ksp.sign(handles["key"]),
    "delete": lambda: ksp.DeleteKey(handles["provider"], handles["key"], 0),
    "free": lambda: ksp.FreeKey(handles["provider"], handles["key"]),
    "reload": reload,
}
for line in sys.stdin:
    step, *arguments = line.split()
    print(outcome(STEPS[step], *arguments), flush=True)
