"""Tokenizes one column of a CSV file. Only the digits of that column change; every other byte stays."""

from __future__ import annotations

import codecs
import csv
import itertools
import os
import re
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple, TextIO

from . import cards
from .errors import InputError
from .tokenizer import Tokenizer

# The rows of one commit and one data key.
BATCH_ROWS = 1000
# A title or a line `sep=;` can precede the header.
MAX_HEADER_LINE = 20
SEP_LINE = re.compile(r'\ufeff?"?sep=([^\w"\r\n])', re.IGNORECASE)
# The two ways to keep a spreadsheet from reading digits as a number.
TEXT_GUARD = re.compile(r"'(.*)|=\"(.*)\"")
SCIENTIFIC = re.compile(r"[0-9][.,]?[0-9]*E\+?[0-9]+", re.IGNORECASE)
SPREADSHEET_DIGITS = 15
EXPORT_AGAIN = "export the original data again, with the column formatted as text"


class Row(NamedTuple):
    text: str
    number: str | None = None
    # How many digits of `text` precede the number.
    offset: int = 0


def tokenize_file(tokenizer: Tokenizer, source: Path, target: Path, column: str) -> int:
    """Returns how many numbers it has replaced. After an error, `target` is unchanged."""
    for path in (source, target):
        if path.exists() and not path.is_file():
            raise InputError(f"{path} isn't a regular file")
    count = 0
    encoding, errors = codec_of(source)
    with (
        replacing(target.resolve(), encoding, errors) as output,
        source.open(encoding=encoding, errors=errors, newline="") as file,
    ):
        rows = read_rows(file, column)
        try:
            while batch := list(itertools.islice(rows, BATCH_ROWS)):
                numbers = [row.number for row in batch if row.number]
                tokens = iter(tokenizer.tokenize(numbers))
                for row in batch:
                    output.write(cards.replace_digits(row.text, next(tokens), row.offset) if row.number else row.text)
                count += len(numbers)
        except UnicodeError:
            raise InputError("the file begins as UTF-16, but is damaged or cut off") from None
    return count


def codec_of(path: Path) -> tuple[str, str]:
    """Returns an encoding and an error handler that write the same bytes as they read, also for Windows-1252."""
    with path.open("rb") as file:
        utf16 = {codecs.BOM_UTF16_LE: "utf-16-le", codecs.BOM_UTF16_BE: "utf-16-be"}.get(file.read(2))
    return (utf16, "strict") if utf16 else ("utf-8", "surrogateescape")


@contextmanager
def replacing(path: Path, encoding: str, errors: str) -> Iterator[TextIO]:
    """Opens a file that replaces `path` if the block succeeds."""
    with tempfile.TemporaryDirectory(dir=path.parent) as directory:
        with open(Path(directory, path.name), "w", encoding=encoding, errors=errors, newline="") as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        os.replace(file.name, path)


def read_rows(lines: Iterator[str], column: str) -> Iterator[Row]:
    """Yields the whole file. Errors count rows as a spreadsheet does."""
    head, delimiter, header = read_header(lines, column)
    yield from map(Row, head)
    index = header.index(normalize(column))
    position = len(head) + 1
    try:
        for text, cells in records(lines, delimiter):
            # In such a row the number may be in another column, where it would stay readable.
            if any(map(str.strip, cells if len(cells) <= index else cells[len(header) :])):
                raise InputError("its cells don't match the header")
            if index < len(cells) and (cell := decode(cells[index]).strip()):
                yield Row(text, parse_cell(cell), len(cards.DIGIT.findall("".join(cells[:index]))))
            else:
                yield Row(text)
            position += 1
    except InputError as error:
        raise InputError(f"row {position}: {error}") from None
    except csv.Error:
        raise InputError(f"row {position}: a quote is misplaced or not closed, or this isn't CSV") from None


def read_header(lines: Iterator[str], column: str) -> tuple[list[str], str, list[str]]:
    """Returns the lines through the header, the delimiter, and the normalized names of the columns."""
    head = []
    delimiters = "\t;,"
    for line in itertools.islice(lines, MAX_HEADER_LINE):
        head.append(line)
        if declared := SEP_LINE.match(line):
            delimiters = declared[1]
            continue
        headers = {delimiter: names(line, delimiter) for delimiter in delimiters}
        if fitting := [delimiter for delimiter in delimiters if normalize(column) in headers[delimiter]]:
            delimiter = max(fitting, key=lambda one: len(headers[one]))
            if headers[delimiter].count(normalize(column)) > 1:
                raise InputError(f"several columns are named {column!r}: rename all but one")
            return head, delimiter, headers[delimiter]
    raise InputError(f"found no header with the column {column!r}: save the file as CSV, or use --column")


def names(line: str, delimiter: str) -> list[str]:
    try:
        cells = next(csv.reader([line.lstrip("\ufeff")], delimiter=delimiter, skipinitialspace=True))
    except csv.Error:
        return []
    return [normalize(decode(cell)) for cell in cells]


def records(lines: Iterable[str], delimiter: str) -> Iterator[tuple[str, list[str]]]:
    """Yields the text of each record, which can have several lines, and its cells."""
    for_reader, for_text = itertools.tee(lines)
    reader = csv.reader(for_reader, delimiter=delimiter, skipinitialspace=True, strict=True)
    start = 0
    for cells in reader:
        yield "".join(itertools.islice(for_text, reader.line_num - start)), cells
        start = reader.line_num


def parse_cell(cell: str) -> str:
    if guarded := TEXT_GUARD.fullmatch(cell):
        cell = guarded[1] or guarded[2] or ""
    if SCIENTIFIC.fullmatch(cell):
        raise InputError(f"a spreadsheet has rounded the number to scientific notation: {EXPORT_AGAIN}")
    digits = cards.parse_digits(cell)
    if set(digits[SPREADSHEET_DIGITS:]) == {"0"} and not cards.is_luhn_valid(digits):
        cause = f"a spreadsheet has probably zeroed the digits after the {SPREADSHEET_DIGITS}th"
        raise InputError(f"the check digit is wrong, and {cause}: {EXPORT_AGAIN}")
    return cards.parse_number(digits)


def decode(cell: str) -> str:
    """Interprets the bytes that weren't UTF-8."""
    return cards.decode(cell.encode(errors="surrogateescape"))


def normalize(name: str) -> str:
    return " ".join(name.replace("_", " ").casefold().split())
