"""All failures give the same findings on the planted programs, under load and with any number of jobs."""

import subprocess
import sys
import unittest
from pathlib import Path

from sandbox import main


class WholeCatalog(unittest.TestCase):
    def test_findings_are_the_same_under_load(self):
        # Its pools of processes need it to be the main program.
        subprocess.run([sys.executable, Path(__file__).with_name("full.py")], check=True)


if __name__ == "__main__":
    main()
