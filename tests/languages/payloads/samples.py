"""Values for the payload test, in an ASCII notation that does not depend on any library's JSON code.

integer, optional   decimal; `none` for an absent value
float               the IEEE 754 bits, in hexadecimal
string, bytes       the bytes in hexadecimal; UTF-8 for a string
time                milliseconds since 1970, a space, and the producer's UTC offset in minutes; handlers omit the offset
duration            milliseconds; only in Python and Go
list                integers, separated by spaces
map                 pairs of a string and an integer as KEY=VALUE, sorted and separated by spaces
"""

import math
import random
import struct
from collections.abc import Iterator
from dataclasses import dataclass

LANGUAGES = ("python", "typescript", "go", "cpp")
_WITHOUT_CPP = LANGUAGES[:3]

_INTEGERS = (0, -1, 2**31, 2**53 - 1, 2**53, 2**53 + 1, -(2**53) - 1, 3889108265204450030, 2**63 - 1, -(2**63))
_FLOATS = (0.0, 1.0, 0.1, -1e-7, 5e-324, 2.0**53, 2.0**63, 1.2345678901234567e19, 1e20, 1e21, 1.7976931348623157e308)
_STRINGS = (
    *("", "null", "__proto__", "toJSON", "2026-01-31T12:00:00Z", '":12345678901234567890,"', "\\", "\\ud800"),
    *("\0\n\x7f", "<&>\u2028", "\ufeff\ufffd\uffff", "\\ufffd", "e\u0301\U0001f600"),
)
_CODE_POINTS = ((0, 0x7F), (0x80, 0xD7FF), (0xE000, 0xFFFF), (0x10000, 0x10FFFF))
_YEAR_2, _YEAR_9999 = -62104060800000, 253370764800000


@dataclass(frozen=True)
class Sample:
    kind: str
    notation: str
    producers: tuple[str, ...] = LANGUAGES

    @property
    def expected(self) -> str:
        return self.notation.split()[0] if self.kind == "time" else self.notation


def portable(seed: int, rounds: int = 5) -> Iterator[Sample]:
    """Values that must arrive unchanged: edge cases, then random ones."""
    yield from (Sample("integer", str(value)) for value in _INTEGERS)
    yield from (Sample("float", _bits(value)) for value in _FLOATS)
    yield from (Sample("string", value.encode().hex()) for value in _STRINGS)
    yield from (Sample(kind, "") for kind in ("bytes", "list", "map"))
    yield from (Sample("optional", notation) for notation in ("none", "0"))
    yield _map(dict.fromkeys(_STRINGS, 2**53 + 1))
    generator = random.Random(seed)
    for _ in range(rounds):
        yield from _random_samples(generator)


def unportable() -> Iterator[Sample]:
    """Values that JSON or some language cannot represent. C++ programs write their JSON themselves."""
    for integer in (2**63, 2**64 - 1, 2**64 + 1, -(2**63) - 1, 10**40 + 1):
        for kind, prefix in (("integer", ""), ("list", "1 "), ("map", "61=")):
            yield Sample(kind, f"{prefix}{integer}", producers=("python", "typescript"))
    for number in (math.nan, math.inf, -math.inf):
        yield Sample("float", _bits(number), producers=_WITHOUT_CPP)
    # An unpaired surrogate in Python and TypeScript, and invalid UTF-8 in Go.
    yield Sample("string", "eda080", producers=_WITHOUT_CPP)
    yield Sample("map", "eda080=1", producers=_WITHOUT_CPP)


def _random_samples(generator: random.Random) -> Iterator[Sample]:
    def integer() -> int:
        return generator.choice((1, -1)) * generator.getrandbits(generator.choice((8, 32, 53, 54, 63)))

    def string() -> str:
        return "".join(chr(generator.randint(*generator.choice(_CODE_POINTS))) for _ in range(generator.randrange(12)))

    yield Sample("integer", str(integer()))
    yield Sample("optional", str(integer()))
    for exponent in (70, 1000):
        yield Sample("float", _bits(math.ldexp(generator.uniform(-1, 1), generator.randint(-exponent, exponent))))
    yield Sample("string", string().encode().hex())
    yield Sample("bytes", generator.randbytes(generator.randrange(40)).hex())
    yield Sample("time", f"{generator.randint(_YEAR_2, _YEAR_9999)} {generator.choice((0, 60, -480, 345))}")
    yield Sample("list", " ".join(str(integer()) for _ in range(generator.randrange(6))))
    yield _map({string(): integer() for _ in range(generator.randrange(6))})


def _bits(number: float) -> str:
    return struct.pack(">d", number).hex()


def _map(values: dict[str, int]) -> Sample:
    return Sample("map", " ".join(sorted(f"{key.encode().hex()}={value}" for key, value in values.items())))
