"""PyMongo's field encryption, which reaches KMS only over HTTPS, with its key vault in a real MongoDB."""

import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from common import LIMIT, end, free_port, main, run_with_https

# The tests run in the Python environment of the target directory.
MONGOD = Path(sys.prefix).parent / "mongodb/bin/mongod"


class FieldEncryption(unittest.TestCase):
    def test_data_key_from_kms_decrypts_a_field(self):
        folder, port = self.enterContext(tempfile.TemporaryDirectory()), free_port()
        line = [MONGOD, "--dbpath", folder, "--bind_ip", "127.0.0.1", "--port", str(port), "--nounixsocket"]
        server = subprocess.Popen([*line, "--logpath", f"{folder}/log"], stdin=subprocess.DEVNULL)
        self.addCleanup(end, server)
        url = f"mongodb://127.0.0.1:{port}/?serverSelectionTimeoutMS={LIMIT * 1000}"
        found = json.loads(run_with_https(sys.executable, Path(__file__).with_name("field_encryption.py"), url))
        self.assertEqual(found["decrypted"], "Dear reader")
        self.assertNotIn(b"Dear reader".hex(), found["stored"])
        self.assertIn("DisabledException", found["with_disabled_key"])


if __name__ == "__main__":
    main()
