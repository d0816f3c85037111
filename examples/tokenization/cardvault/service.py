"""The HTTP service: `POST /tokenize` with a card number as the body returns its token."""

from __future__ import annotations

import re
import sqlite3
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from . import cards
from .errors import CardVaultError, InputError
from .tokenizer import Tokenizer

MAX_BODY_BYTES = 256


class Service(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, tokenizer: Tokenizer, port: int) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.tokenizer = tokenizer

    def handle_error(self, request: object, client_address: object) -> None:
        """Logs only the type of an unexpected exception, because its message could quote the request."""
        print(f"a request failed: {type(sys.exc_info()[1]).__name__}", file=sys.stderr)


class Handler(BaseHTTPRequestHandler):
    server: Service
    # The seconds that a client may be silent.
    timeout = 10

    def do_POST(self) -> None:
        length = self.headers.get("Content-Length", "")
        if not re.fullmatch("[0-9]{1,18}", length):
            return self.send_error(HTTPStatus.LENGTH_REQUIRED)
        if int(length) > MAX_BODY_BYTES:
            return self.send_error(HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
        body = self.rfile.read(int(length))
        # The beginning of a number can be another valid number.
        if len(body) < int(length):
            return self.send_error(HTTPStatus.BAD_REQUEST)
        if self.path != "/tokenize":
            return self.send_error(HTTPStatus.NOT_FOUND)
        text = cards.decode(body).strip()
        try:
            [token] = self.server.tokenizer.tokenize([cards.parse_number(text)])
        except InputError as error:
            self.reply(HTTPStatus.BAD_REQUEST, str(error))
        except (CardVaultError, sqlite3.Error) as error:
            print(f"a request failed: {error}", file=sys.stderr)
            self.reply(HTTPStatus.SERVICE_UNAVAILABLE, str(error))
        else:
            self.reply(HTTPStatus.OK, cards.replace_digits(text, token))

    def reply(self, status: int, text: str) -> None:
        body = f"{text}\n".encode()
        self.send_response(status)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def send_error(self, code: int, message: str | None = None, explain: str | None = None) -> None:
        """Drops the message, in which `http.server` quotes a malformed request."""
        self.reply(code, f"{HTTPStatus(code).phrase}: POST one card number to /tokenize")

    def log_message(self, format: str, *args: object) -> None:
        """Logs nothing, because a client may have put a number into the request line."""
