"""Fixtures on top of `strongroom`, which gives each test a cluster."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from cardvault.tokenizer import open_tokenizer


@pytest.fixture
def vault(strongroom, tmp_path):
    """The path of a new vault, in which `app` may tokenize."""
    path = tmp_path / "vault.db"
    with open_tokenizer(path, create=True) as tokenizer:
        tokenizer.init()
    strongroom.strongroom("key", "share", "--filter", "attr.label=cardvault-lookup", "--username", "app")
    return path


@pytest.fixture
def tokenizer(vault):
    with open_tokenizer(vault) as opened:
        yield opened


@pytest.fixture
def start(strongroom, vault):
    """Starts the command line, and kills it at the end of the test."""
    processes = []

    def start(*arguments, user="keeper"):
        line = [sys.executable, "-m", "cardvault", "--vault", vault, *arguments]
        environment = os.environ | {"PKCS11_PIN": strongroom.users[user]}
        pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
        processes.append(subprocess.Popen(line, cwd=Path(__file__).parents[1], env=environment, text=True, **pipes))
        return processes[-1]

    yield start
    for process in processes:
        with process:
            process.kill()
