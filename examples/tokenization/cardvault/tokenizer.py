"""The operations, and the order of their steps in the HSM and in the vault."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from . import cards
from .errors import CardVaultError, InputError
from .hsm import Hsm
from .keys import Keys
from .vault import Vault


class Tokenizer:
    """Threads can share it: all steps go through `Hsm.run`, which runs one at a time."""

    def __init__(self, hsm: Hsm, vault: Vault) -> None:
        self._hsm, self._vault = hsm, vault

    def init(self) -> None:
        """Creates the keys of a new vault. Their owner, the user who is logged in, can reverse tokens."""
        self._hsm.run(self._create_keys)

    def check(self) -> None:
        """Fails unless the user can log in and has the key for tokenizing."""
        self._hsm.run(Keys.lookup_key)

    def tokenize(self, numbers: list[str]) -> list[str]:
        """Returns the tokens for results of `cards.parse_number`, after one commit for all of them."""
        return self._hsm.run(lambda keys: self._tokenize(keys, numbers))

    def detokenize(self, token: str) -> str:
        return self._hsm.run(lambda keys: self._detokenize(keys, token))

    def rotate(self) -> int:
        """Replaces the key pair and all data keys, or finishes an interrupted rotation. Returns the new generation."""
        generation = self._hsm.run(self._begin_rotation)
        while self._hsm.run(lambda keys: self._reencrypt_batch(keys, generation)):
            pass
        self._hsm.run(lambda keys: self._end_rotation(keys, generation))
        return generation

    def _create_keys(self, keys: Keys) -> None:
        with self._vault.transaction():
            # A vault in use never gets a new lookup key, which would give known numbers a second token.
            if self._vault.state().generation == 0:
                keys.create_lookup_key()
                self._create_key_pair(keys, 1)
                self._vault.set_state(1, rotating=False)

    def _create_key_pair(self, keys: Keys, generation: int) -> None:
        keys.create_key_pair(generation)
        if copy := keys.export_public_key(generation):
            self._vault.add_public_key(generation, copy)

    def _tokenize(self, keys: Keys, numbers: list[str]) -> list[str]:
        fingerprints = {number: keys.fingerprint(number) for number in dict.fromkeys(numbers)}
        # Under the write lock, no other process can add the same number or token, or begin a rotation.
        with self._vault.transaction():
            tokens: dict[str, str] = {}
            new_numbers: dict[str, str] = {}
            randoms = keys.randoms()
            for number, fingerprint in fingerprints.items():
                token = self._vault.token_of(fingerprint)
                if token is None:
                    token = self._unused_token(number, randoms, new_numbers)
                    new_numbers[token] = number
                tokens[number] = token
            if new_numbers:
                generation = self._vault.state().generation
                wrapped_key, ciphertexts = keys.encrypt(generation, new_numbers, self._vault.public_key(generation))
                rows = [(token, fingerprints[number], ciphertexts[token]) for token, number in new_numbers.items()]
                self._vault.add(generation, wrapped_key, rows)
        return [tokens[number] for number in numbers]

    def _unused_token(self, number: str, randoms: Iterator[int], pending: dict[str, str]) -> str:
        for token in cards.token_candidates(number, randoms):
            if token not in pending and not self._vault.has_token(token):
                return token
        raise CardVaultError("found no unused token: the HSM's random numbers repeat")

    def _detokenize(self, keys: Keys, token: str) -> str:
        # If a rotation destroys the key after this read, the retry reads the new ciphertext.
        entry = self._vault.entry_of(token)
        if entry is None:
            raise InputError("the vault has no such token")
        return keys.decrypt(entry.generation, entry.wrapped_key, entry.ciphertexts)[token]

    def _begin_rotation(self, keys: Keys) -> int:
        with self._vault.transaction():
            _, generation, rotating = self._vault.state()
            # This fails for any other user, who would own the next pair and could reverse new tokens.
            keys.private_key(generation)
            if not rotating:
                generation += 1
                self._create_key_pair(keys, generation)
                self._vault.set_state(generation, rotating=True)
        return generation

    def _reencrypt_batch(self, keys: Keys, generation: int) -> bool:
        """Returns whether a batch was left. The HSM works outside of the transaction, so a service can go on."""
        old = self._vault.batch_before(generation)
        if old is None:
            return False
        numbers = keys.decrypt(old.generation, old.wrapped_key, old.ciphertexts)
        wrapped_key, ciphertexts = keys.encrypt(generation, numbers)
        with self._vault.transaction():
            self._vault.replace(old, generation, wrapped_key, ciphertexts)
        return True

    def _end_rotation(self, keys: Keys, generation: int) -> None:
        with self._vault.transaction():
            # Another process may have finished this rotation, and begun the next.
            if self._vault.state().generation == generation:
                keys.destroy_key_pair(generation - 1)
                self._vault.set_state(generation, rotating=False)


@contextmanager
def open_tokenizer(path: Path, create: bool = False) -> Iterator[Tokenizer]:
    """Opens a vault, with the HSM and the user that the environment names."""
    try:
        module, token_label, pin = (os.environ[f"PKCS11_{name}"] for name in ("MODULE", "TOKEN_LABEL", "PIN"))
    except KeyError as error:
        raise CardVaultError(f"set the environment variable {error.args[0]}") from None
    with closing(Vault(path, create)) as vault:
        state = vault.state()
        if state.generation == 0 and not create:
            raise CardVaultError(f"the vault {path} has no keys: run `init` again")
        with closing(Hsm(module, token_label, pin, state.id)) as hsm:
            yield Tokenizer(hsm, vault)
