"""The steps of a run, and the tests that each one selects."""

from dataclasses import dataclass
from pathlib import Path

from catalog import Test

STATIC = ("lint", "tidy")
SANITIZERS = ("races", "tsan", "asan")
# Each of these steps has a configure preset and a test preset of the same name.
INSTRUMENTED = (*SANITIZERS, "coverage")
STEP_REQUIRES = {"races": "gcc-tsan", "tsan": "clang++-22", "asan": "clang++-22", "coverage": "gcov"}
STEPS = (*STATIC, "tests", *INSTRUMENTED)


@dataclass(frozen=True)
class Request:
    root: Path
    jobs: int
    full: bool
    area: str | None
    pattern: str | None

    def selects(self, test: Test) -> bool:
        return self.area in (None, test.area, test.base_name)

    def test_preset(self, step: str) -> str:
        if step in INSTRUMENTED:
            return step
        return "full" if self.full else "dev"

    def tests_of(self, step: str, tests: list[Test]) -> list[Test]:
        return [
            test
            for test in tests
            if self.selects(test)
            and (step in INSTRUMENTED or step_of(test) == step)
            and (not self.pattern or test.labels("filter") or self.pattern in test.name)
        ]


def step_of(test: Test) -> str:
    return test.area if test.area in STATIC else "tests"


def build_preset(step: str) -> str:
    return step if step in INSTRUMENTED else "dev"
