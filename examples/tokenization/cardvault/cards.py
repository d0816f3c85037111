"""The form of card numbers and tokens."""

import itertools
import re
from collections.abc import Iterator

from .errors import InputError

LENGTHS = range(13, 20)
# Blanks and hyphens, also the thin and non-breaking ones of web pages and word processors.
SEPARATORS = " \u00a0\u2007\u2009\u202f\u2010\u2011-"
GROUPED_DIGITS = re.compile(f"[0-9]+(?:[{SEPARATORS}]+[0-9]+)*")
DIGIT = re.compile("[0-9]")


def decode(data: bytes) -> str:
    """Decodes UTF-8, or else Windows-1252."""
    try:
        return data.decode("utf-8-sig")
    except UnicodeDecodeError:
        return data.decode("cp1252", errors="replace")


def parse_digits(text: str) -> str:
    """Returns the digits of a card number or a token."""
    if not GROUPED_DIGITS.fullmatch(text.strip()):
        raise InputError("expected digits, with or without blanks or hyphens between them")
    digits = "".join(DIGIT.findall(text))
    if len(digits) not in LENGTHS:
        raise InputError(f"expected {LENGTHS[0]} to {LENGTHS[-1]} digits")
    return digits


def parse_number(text: str) -> str:
    """Returns the digits of a card number."""
    number = parse_digits(text)
    if not is_luhn_valid(number):
        raise InputError("the check digit is wrong, so this is a mistyped number or a token")
    return number


def is_luhn_valid(digits: str) -> bool:
    doubled = (0, 2, 4, 6, 8, 1, 3, 5, 7, 9)
    return (sum(map(int, digits[::-2])) + sum(doubled[int(digit)] for digit in digits[-2::-2])) % 10 == 0


def token_candidates(number: str, randoms: Iterator[int]) -> Iterator[str]:
    """Yields tokens that keep the first six and last four digits, and aren't valid card numbers.

    Whatever the length, nine such tokens exist for each valid number, so at least eight in ten draws give an unused
    one. The limit only keeps a broken random generator from causing an endless loop.
    """
    width = len(number) - 10
    for random in itertools.islice(randoms, 100):
        token = f"{number[:6]}{random % 10**width:0{width}}{number[-4:]}"
        if not is_luhn_valid(token):
            yield token


def replace_digits(text: str, digits: str, skip: int = 0) -> str:
    """Overwrites the digits of `text` after the first `skip`, and keeps all other characters."""
    characters = list(text)
    for old, new in zip(itertools.islice(DIGIT.finditer(text), skip, None), digits):
        characters[old.start()] = new
    return "".join(characters)
