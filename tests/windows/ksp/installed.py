"""A machine with the key storage provider in System32, a loader for it, and .NET."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

PROGRAMS = Path(__file__).resolve().parent / "programs"
sys.path.append(str(PROGRAMS.parents[1]))
import machine
from daemon import BIN, LIMIT, PASSWORD, PIN, USER, end, wait_until
from machine import main, wine
from test_module import exports_and_imports

__all__ = ["BIN", "PASSWORD", "PIN", "USER", "end", "exports_and_imports", "main", "wait_until", "wine"]

DLL = "strongroom_ksp.dll"
RUNTIME = {"runtimeOptions": {"tfm": "net10.0", "framework": {"name": "Microsoft.NETCore.App", "version": "10.0.0"}}}


class Cluster(machine.Cluster):
    """A daemon on Linux, and the programs that use it through the provider."""

    def variables(self, **changes):
        return super().variables(**{"CLOUDHSM_PIN": PIN} | changes)

    def table(self, **variables):
        """Starts programs/steps.py, as `steps` does."""
        return self.steps(self.python_line(PROGRAMS / "steps.py"), **variables)

    def dotnet(self, **variables):
        """Starts programs/with_dotnet.py, as `steps` does."""
        runtime = self.file(json.dumps(RUNTIME), "test.runtimeconfig.json")
        variables |= {
            "DOTNET_ROOT": wine.installed("dotnet/dotnet"),
            # The finalizers of generated code end the process in this setup. With 1 GiB, no collection is needed.
            "DOTNET_GCgen0size": "0x40000000",
            # The machine has no ICU.
            "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT": 1,
            "WINEDLLOVERRIDES": self.machine.environment()["WINEDLLOVERRIDES"] + ";mscoree,ncrypt=n",
        }
        return self.steps(self.python_line(PROGRAMS / "with_dotnet.py", runtime), **variables)

    def labels(self):
        """Returns the label of each token key."""
        return sorted(key["attributes"]["label"] for key in self.strongroom("key", "list")["matched_keys"])


class Case(machine.Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        system = cls.machine.drive / "windows/system32"
        shutil.copy(cls.machine.package / "lib" / DLL, system)
        for name in ("ncrypt", "mscoree"):
            (system / f"{name}.dll").unlink()
            compiler = ["x86_64-w64-mingw32-gcc", "-Wall", "-Werror", "-shared", "-s", "-o", system / f"{name}.dll"]
            subprocess.run([*compiler, PROGRAMS / f"{name}.c"], timeout=LIMIT, check=True)

    def new_cluster(self, *options, **settings):
        return self.enterContext(Cluster(*options, machine=self.machine, **settings))
