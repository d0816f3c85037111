"""The script of `cargo xtask docs` takes screenshots like those in the manual."""

import os
import struct
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from pages import ROOT


def size(picture):
    """Returns the width and the height in the header of a PNG file."""
    return struct.unpack(">II", picture.read_bytes()[16:24])


class Pictures(unittest.TestCase):
    def test_new_screenshots_resemble_the_committed_ones(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        # The script fails unless each page has the texts for which it's shown.
        command = [sys.executable, ROOT / "xtask/docs/pictures.py", os.environ["STRONGROOM_BIN_DIR"], folder, "10"]
        subprocess.run(command, timeout=500, check=True)
        committed = sorted((ROOT / "docs/images").glob("*.png"))
        self.assertEqual(sorted(os.listdir(folder)), [picture.name for picture in committed])
        for old in committed:
            new = folder / old.name
            self.assertEqual(size(new)[0], size(old)[0])
            self.assertAlmostEqual(size(new)[1] / size(old)[1], 1, delta=0.2)
            # An empty page would take a few hundred bytes.
            self.assertIn(new.stat().st_size, range(20_000, 80_000))


if __name__ == "__main__":
    unittest.main(verbosity=2)
