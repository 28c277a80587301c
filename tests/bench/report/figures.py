"""Selects, summarizes and formats the figures of rounds."""

import math
from statistics import median
from typing import Any

Result = dict[str, Any]
Results = dict[str, Result]  # by section


def values(result: Result, system: str, figure: str) -> list[float]:
    return [figures[figure] for figures in result["systems"][system]]


def number(value: float, digits: int = 3) -> str:
    """Rounds to significant digits."""
    if value == 0:
        return "0"
    rounded = float(f"{value:.{digits}g}")
    return f"{rounded:,.{max(0, digits - 1 - math.floor(math.log10(rounded)))}f}"


def spread(rounds: list[float], unit: str = "", digits: int = 3) -> str:
    middle, low, high = (number(pick, digits) for pick in (median(rounds), min(rounds), max(rounds)))
    return f"{middle}{unit} ({low} to {high})"


def ratio(ours: list[float], theirs: list[float]) -> str:
    """Divides within each round, so that slow changes of the machine's speed cancel out."""
    return spread([a / b for a, b in zip(ours, theirs, strict=True)], " x", digits=2)
