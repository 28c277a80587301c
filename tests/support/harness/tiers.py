"""Runs a script's test cases. With --skip-slow, it omits those that are marked @slow."""

import sys
import unittest
from typing import TypeVar

T = TypeVar("T")
_slow: set[object] = set()


def slow(case: T) -> T:
    """Leaves a test method, or a class without its subclasses, to the full tier."""
    _slow.add(case)
    return case


class _FastLoader(unittest.TestLoader):
    def getTestCaseNames(self, testCaseClass: type[unittest.TestCase]) -> list[str]:
        names = super().getTestCaseNames(testCaseClass)
        return [name for name in names if _slow.isdisjoint((testCaseClass, getattr(testCaseClass, name)))]


def main() -> None:
    arguments = [argument for argument in sys.argv if argument != "--skip-slow"]
    loader = _FastLoader() if "--skip-slow" in sys.argv else unittest.TestLoader()
    unittest.main(argv=arguments, testLoader=loader, verbosity=2)
