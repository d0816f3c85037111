"""What a replay finds, and whether that is an observation's answer.

An outcome is a text, a `Refusal`, or a dictionary of cases and their outcomes.
"""

import re

WORKS = "works"
REFUSED = "refused"


class Refusal(Exception):
    """A failure. `origin` is a function of PKCS#11, `error` for the command, or the class of an exception."""

    def __init__(self, origin, detail):
        super().__init__(f"{origin}: {detail}")
        self.detail = detail

    def agrees(self, answer):
        """Returns whether an answer names this failure. Strongroom's message may go on after the real one."""
        return answer in (REFUSED, self.detail) or re.match(re.escape(answer) + r"(?!\w)", str(self)) is not None


def attempt(action, *arguments, **more):
    """Returns a function's `Refusal`, or the text that it returns, or else `works`."""
    try:
        result = action(*arguments, **more)
    except Refusal as refusal:
        return refusal
    return result if isinstance(result, str) else WORKS


def each(action, cases):
    """Attempts a function with each of a list of arguments, or with each value of a dictionary."""
    named = cases if isinstance(cases, dict) else {str(case): case for case in cases}
    return {name: attempt(action, case) for name, case in named.items()}


def differences(answer, outcome, case=""):
    """Returns a line for each case that differs. An answer without cases must hold for all of the outcome."""
    if isinstance(answer, dict):
        if not isinstance(outcome, dict) or answer.keys() != outcome.keys():
            return [f"expected the cases {list(answer)}, found {outcome}"]
        return [line for name in answer for line in differences(answer[name], outcome[name], f"{case}{name}: ")]
    if isinstance(outcome, dict) and outcome:
        return [line for name in outcome for line in differences(answer, outcome[name], f"{case}{name}: ")]
    agrees = outcome.agrees(answer) if isinstance(outcome, Refusal) else outcome == answer
    return [] if agrees else [f"{case}expected `{answer}`, found `{outcome}`"]


def unmet_guesses(guess, outcome):
    """Returns a line for each function and code that a guess names and the outcome lacks."""
    guessed, given = (set(re.findall(r"\b(?:CKR|C)_\w+", text)) for text in (guess, repr(outcome)))
    return [f"the guess is {name}, but the replay didn't give that" for name in sorted(guessed - given)]


def flag(value):
    """Returns a Boolean as the observations write it."""
    return {True: "true", False: "false"}[value]
