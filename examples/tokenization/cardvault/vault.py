"""The SQLite database. It never sees a card number."""

from __future__ import annotations

import contextlib
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from .errors import CardVaultError

LOCK_TIMEOUT_SECONDS = 30
SCHEMA = """
PRAGMA journal_mode = WAL;
BEGIN IMMEDIATE;
CREATE TABLE IF NOT EXISTS state (id BLOB NOT NULL, generation INTEGER NOT NULL, rotating INTEGER NOT NULL);
INSERT INTO state SELECT randomblob(16), 0, 0 WHERE NOT EXISTS (SELECT * FROM state);
CREATE TABLE IF NOT EXISTS data_keys (id INTEGER PRIMARY KEY, generation INTEGER NOT NULL, wrapped BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS cards (
    token TEXT NOT NULL UNIQUE,
    fingerprint BLOB NOT NULL UNIQUE,
    data_key INTEGER NOT NULL REFERENCES data_keys,
    ciphertext BLOB NOT NULL
);
CREATE INDEX IF NOT EXISTS data_keys_by_generation ON data_keys (generation);
CREATE INDEX IF NOT EXISTS cards_by_data_key ON cards (data_key);
COMMIT;
"""
# A vault has this table only if public keys are private objects in its HSM.
PUBLIC_KEYS = """
CREATE TABLE IF NOT EXISTS public_keys (
    generation INTEGER PRIMARY KEY, modulus BLOB NOT NULL, exponent BLOB NOT NULL, mac BLOB NOT NULL
)
"""


class State(NamedTuple):
    id: bytes
    # The key pair that protects new numbers. It's 0 until `init` has finished.
    generation: int
    # Whether the pair before it may still exist.
    rotating: bool


class PublicKey(NamedTuple):
    """A copy of a pair's public key, with an HMAC by the lookup key."""

    modulus: bytes
    exponent: bytes
    mac: bytes


class Batch(NamedTuple):
    """Numbers that are encrypted with one data key, by their tokens."""

    data_key: int
    generation: int
    wrapped_key: bytes
    ciphertexts: dict[str, bytes]


class Vault:
    """A connection, for one thread at a time. Several processes can use the same file."""

    def __init__(self, path: Path, create: bool = False) -> None:
        if not create and not path.exists():
            raise CardVaultError(f"there is no vault {path}: run `init`, or name another with --vault")
        self._db = sqlite3.connect(path, timeout=LOCK_TIMEOUT_SECONDS, isolation_level=None, check_same_thread=False)
        # A commit must be on the disk before its token is handed out.
        self._db.execute("PRAGMA synchronous = FULL")
        if create:
            self._db.executescript(SCHEMA)

    def close(self) -> None:
        self._db.close()

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        """Keeps other writers out. Commits at the end of the block, or rolls back after an exception."""
        self._db.execute("BEGIN IMMEDIATE")
        with self._db:
            yield

    def state(self) -> State:
        return State(*self._first("SELECT id, generation, rotating FROM state"))

    def set_state(self, generation: int, rotating: bool) -> None:
        self._db.execute("UPDATE state SET generation = ?, rotating = ?", (generation, rotating))

    def public_key(self, generation: int) -> PublicKey | None:
        if not self._first("SELECT 1 FROM sqlite_master WHERE name = 'public_keys'"):
            return None
        row = self._first("SELECT modulus, exponent, mac FROM public_keys WHERE generation = ?", generation)
        return PublicKey(*row) if row else None

    def add_public_key(self, generation: int, key: PublicKey) -> None:
        self._db.execute(PUBLIC_KEYS)
        self._db.execute("INSERT INTO public_keys VALUES (?, ?, ?, ?)", (generation, *key))

    def token_of(self, fingerprint: bytes) -> str | None:
        row = self._first("SELECT token FROM cards WHERE fingerprint = ?", fingerprint)
        return row[0] if row else None

    def has_token(self, token: str) -> bool:
        return self._first("SELECT 1 FROM cards WHERE token = ?", token) is not None

    def entry_of(self, token: str) -> Batch | None:
        """Returns a batch with only this token."""
        return self._batch("token = ?", token)

    def batch_before(self, generation: int) -> Batch | None:
        """Returns any batch of an earlier generation."""
        return self._batch("data_key = (SELECT id FROM data_keys WHERE generation < ? LIMIT 1)", generation)

    def add(self, generation: int, wrapped_key: bytes, cards: list[tuple[str, bytes, bytes]]) -> None:
        """Adds a batch. Each card is a token, a fingerprint and a ciphertext."""
        added = self._db.execute("INSERT INTO data_keys VALUES (NULL, ?, ?)", (generation, wrapped_key))
        insert = "INSERT INTO cards (data_key, token, fingerprint, ciphertext) VALUES (?, ?, ?, ?)"
        self._db.executemany(insert, [(added.lastrowid, *card) for card in cards])

    def replace(self, old: Batch, generation: int, wrapped_key: bytes, ciphertexts: dict[str, bytes]) -> None:
        """Replaces the key and the ciphertexts of a batch, unless another process has done that."""
        update = "UPDATE data_keys SET generation = ?, wrapped = ? WHERE id = ? AND generation = ?"
        if self._db.execute(update, (generation, wrapped_key, old.data_key, old.generation)).rowcount:
            rows = [(ciphertext, token) for token, ciphertext in ciphertexts.items()]
            self._db.executemany("UPDATE cards SET ciphertext = ? WHERE token = ?", rows)

    def _batch(self, condition: str, value: object) -> Batch | None:
        # One statement reads the key and the ciphertexts, so a rotation can't come between them.
        select = "SELECT id, generation, wrapped, token, ciphertext FROM cards JOIN data_keys ON id = data_key"
        rows = self._db.execute(f"{select} WHERE {condition}", (value,)).fetchall()
        if not rows:
            return None
        data_key, generation, wrapped_key = rows[0][:3]
        return Batch(data_key, generation, wrapped_key, dict(row[3:] for row in rows))

    def _first(self, query: str, *values: object) -> Any:
        return self._db.execute(query, values).fetchone()
