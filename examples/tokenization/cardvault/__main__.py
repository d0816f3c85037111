"""The command line. Numbers come from standard input, because other users can see a process's arguments."""

from __future__ import annotations

import argparse
import re
import sqlite3
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from . import cards
from .csv_file import tokenize_file
from .errors import CardVaultError, InputError
from .tokenizer import Tokenizer, open_tokenizer

COMMANDS = {
    "init": "create the vault and its keys",
    "tokenize": "print the token for each card number on standard input",
    "detokenize": "print the card number for each token on standard input",
    "file": "tokenize a column of a CSV file",
    "rotate": "encrypt all numbers with new keys, and destroy the old key pair",
    "serve": "answer POST /tokenize on 127.0.0.1",
}


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        super().error(redact(message))


def main() -> None:
    arguments = parse_arguments()
    try:
        with open_tokenizer(arguments.vault, create=arguments.command == "init") as tokenizer:
            run(tokenizer, arguments)
    except sqlite3.Error as error:
        sys.exit(redact(f"error: can't use the vault {arguments.vault}: {error}"))
    except (CardVaultError, OSError) as error:
        sys.exit(redact(f"error: {error}"))
    except KeyboardInterrupt:
        sys.exit(130)


def parse_arguments() -> argparse.Namespace:
    parser = Parser(
        prog="cardvault", epilog="PKCS11_MODULE, PKCS11_TOKEN_LABEL and PKCS11_PIN name the HSM and the user."
    )
    parser.add_argument("--vault", type=Path, default="vault.db", help="the database (default: %(default)s)")
    subparsers = parser.add_subparsers(dest="command", required=True)
    commands = {name: subparsers.add_parser(name, help=text, description=text) for name, text in COMMANDS.items()}
    commands["file"].add_argument("source", type=Path)
    commands["file"].add_argument("target", type=Path)
    commands["file"].add_argument("--column", default="card", help="its name in the header (default: %(default)s)")
    commands["serve"].add_argument("--port", type=port, default=8080, help="0 takes a free one (default: %(default)s)")
    return parser.parse_args()


def run(tokenizer: Tokenizer, arguments: argparse.Namespace) -> None:
    if arguments.command == "init":
        tokenizer.init()
        print(f"{arguments.vault} is ready")
    elif arguments.command == "tokenize":
        convert_lines(lambda text: tokenizer.tokenize([cards.parse_number(text)])[0])
    elif arguments.command == "detokenize":
        convert_lines(lambda text: tokenizer.detokenize(cards.parse_digits(text)))
    elif arguments.command == "file":
        print(f"numbers tokenized: {tokenize_file(tokenizer, arguments.source, arguments.target, arguments.column)}")
    elif arguments.command == "rotate":
        print(f"all numbers are under key pair {tokenizer.rotate()}")
    else:
        # `http.server` takes longer to import than most commands take to run.
        from .service import Service

        tokenizer.check()
        with Service(tokenizer, arguments.port) as service:
            print(f"listening on http://127.0.0.1:{service.server_port}", flush=True)
            service.serve_forever()


def convert_lines(convert: Callable[[str], str]) -> None:
    """Prints each line of standard input with the digits that `convert` returns for it."""
    for position, line in enumerate(sys.stdin.buffer, 1):
        text = cards.decode(line).strip()
        try:
            converted = cards.replace_digits(text, convert(text)) if text else ""
        except InputError as error:
            raise InputError(f"line {position}: {error}") from None
        print(converted, flush=True)


def port(text: str) -> int:
    if not 0 <= int(text) <= 65535:
        raise ValueError
    return int(text)


def redact(message: str) -> str:
    """Hides a number that was given as an argument, which argparse and OSError would quote."""
    return re.sub(r"\d(?:(?:\\x..|\\u....|\W)*\d){9,}", "[digits]", message)


if __name__ == "__main__":
    main()
