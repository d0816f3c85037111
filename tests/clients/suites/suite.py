"""Runs the tests in the package `tests` of the current folder. Prints a line for each: what came of it, and its name.

The arguments name tests to leave out.
"""

import sys
import unittest


class Outcomes(unittest.TestResult):
    def addSuccess(self, test):
        print("ok", test.id())

    def addSkip(self, test, reason):
        print("skipped", test.id(), reason)

    def addFailure(self, test, error):
        super().addFailure(test, error)
        print("failed", test.id())
        print(self.failures[-1][1], file=sys.stderr)

    def addError(self, test, error):
        super().addError(test, error)
        print("failed", test.id())
        print(self.errors[-1][1], file=sys.stderr)

    addExpectedFailure = addFailure

    def addUnexpectedSuccess(self, test):
        print("ok", test.id())


class Loader(unittest.TestLoader):
    def getTestCaseNames(self, case):
        names = super().getTestCaseNames(case)
        return [name for name in names if f"{case.__module__}.{case.__name__}.{name}" not in sys.argv[1:]]


Loader().discover("tests", top_level_dir=".").run(Outcomes())
