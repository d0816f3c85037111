"""Logs in with a client.toml, signs with a handle that it hasn't looked up, and prints the outcome."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from cryptoki import Library
from outcome import attempt

session = Library().log_in(sys.argv[1])
print(attempt(session.run, "Sign", "AES_CMAC", int(sys.argv[2]), b"data"))
