"""Parses durations and sizes on the command line, in the formats of docs/reference/cli.md."""

from __future__ import annotations

import re
from argparse import ArgumentTypeError

_NUMBER = r"\d+\.?\d*|\.\d+"
_AMOUNT = re.compile(rf"({_NUMBER}) *([a-zA-Z]+)(?![a-zA-Z]) *")
_SECONDS = {
    name: seconds
    for names, seconds in (
        ("ns", 1e-9),
        ("us usec usecs", 1e-6),
        ("ms msec msecs", 1e-3),
        ("s sec secs second seconds", 1),
        ("m min mins minute minutes", 60),
        ("h hr hrs hour hours", 3600),
        ("d day days", 86_400),
        ("w week weeks", 604_800),
    )
    for name in names.split()
}
_BYTES = {
    prefix + suffix: base**power
    for power, prefix in enumerate("kmgt", 1)
    for suffix, base in (("", 1024), ("ib", 1024), ("b", 1000))
}


def parse_duration(text: str) -> float:
    """Returns seconds, which is also the unit of a plain number."""
    if re.fullmatch(_NUMBER, text):
        return float(text)
    parts = _AMOUNT.findall(text)
    # Elsewhere, M means months.
    if not parts or _AMOUNT.sub("", text) or any(unit == "M" or unit.lower() not in _SECONDS for _, unit in parts):
        raise ArgumentTypeError(f"expected a duration such as 30s, 2m or 1h30m, got {text!r}")
    return sum(float(number) * _SECONDS[unit.lower()] for number, unit in parts)


def parse_size(text: str) -> int:
    """Returns bytes. The unit is required, because Celery's flag of the same name takes a plain number as KiB."""
    match = _AMOUNT.fullmatch(text)
    if match is None or match[2].lower() not in _BYTES:
        raise ArgumentTypeError(f"expected a size with a unit, such as 512MiB or 1.5GB, got {text!r}")
    return round(float(match[1]) * int(_BYTES[match[2].lower()]))
