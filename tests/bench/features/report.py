"""Turns the measurements into ratios, and prints them with the worst first."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from interface import Json
from server import Usage

FACTOR = 10
USUAL, ITEMS, NEIGHBORS = SIZES = ("usual", "items", "neighbors")
# Added to both sides of a ratio, so that a few bytes more than none do not count as growth.
_FLOOR_BYTES = 4096
_GROWTH_TITLES = "feature|interface|items: broker|client|files|wire|neighbors: broker|client|files|wire|µs|read|written"
_COST_TITLES = "feature|interface|to plain: broker|client|files|wire|broker µs|client µs|read|written|wire"


@dataclass
class Cell:
    """A feature through an interface. It has either its usage per operation by size, or is absent, or has failed."""

    feature: str
    interface: str
    scans: bool = False
    usage: dict[str, Usage] = field(default_factory=dict)
    absent: str = ""
    failure: str = ""

    def growth(self, size: str) -> dict[str, float]:
        return ratios(self.usage[size], self.usage[USUAL]) if size in self.usage else {}

    def worst_growth(self) -> float:
        """A scan may grow in proportion to its neighbors."""
        allowed = {ITEMS: 1, NEIGHBORS: FACTOR if self.scans else 1}
        return max(_worst(self.growth(size)) / allowed[size] for size in allowed)


def ratios(usage: Usage, base: Usage) -> dict[str, float]:
    """`files` combines the bytes read and written."""
    result = {"broker_cpu": usage.broker_cpu / base.broker_cpu}
    if usage.client_cpu is not None and base.client_cpu:
        result["client_cpu"] = usage.client_cpu / base.client_cpu
    result["files"] = (usage.read + usage.written + _FLOOR_BYTES) / (base.read + base.written + _FLOOR_BYTES)
    result["wire"] = (usage.wire + _FLOOR_BYTES) / (base.wire + _FLOOR_BYTES)
    return result


class Report:
    def __init__(self, cells: list[Cell], plain: dict[str, Usage]) -> None:
        """`plain` has the usage of a plain task by interface."""
        self._cells, self._plain = cells, plain
        self._measured = sorted((cell for cell in cells if cell.usage), key=Cell.worst_growth, reverse=True)

    def _cost(self, cell: Cell) -> dict[str, float]:
        return ratios(cell.usage[USUAL], self._plain[cell.interface])

    def _cost_row(self, cell: Cell) -> list[str]:
        return [*_label(cell), *_ratios(self._cost(cell)), *map(_number, cell.usage[USUAL])]

    def json(self) -> list[Json]:
        return [
            {
                "feature": cell.feature,
                "interface": cell.interface,
                "scans": cell.scans,
                "usage": {size: usage._asdict() for size, usage in cell.usage.items()},
                "to_plain": self._cost(cell),
                "growth": {size: cell.growth(size) for size in (ITEMS, NEIGHBORS)},
            }
            for cell in self._measured
        ] + [
            {"feature": cell.feature, "interface": cell.interface, "absent": cell.absent, "failure": cell.failure}
            for cell in self._cells
            if not cell.usage
        ]

    def text(self) -> str:
        by_cost = sorted(self._measured, key=lambda cell: _worst(self._cost(cell)), reverse=True)
        absent = defaultdict(list)
        for cell in self._cells:
            if cell.absent:
                absent[cell.feature].append(cell)
        sections = [
            f"Growth per operation with {FACTOR} times the items and {FACTOR} times the neighbors (* may scan them)",
            _table(_GROWTH_TITLES, map(_growth_row, self._measured)),
            "Cost per operation at the usual size, and as a ratio to a plain task through the same interface",
            _table(_COST_TITLES, map(self._cost_row, by_cost)),
            "Not in the product",
            "\n".join(f"{feature}: {_reasons(cells)}" for feature, cells in absent.items()),
        ]
        if failures := [f"{cell.feature} ({cell.interface}): {cell.failure}" for cell in self._cells if cell.failure]:
            sections += ["Failures", "\n".join(failures)]
        return "\n\n".join(sections)


def _worst(values: dict[str, float]) -> float:
    """Leaves out `wire`, which includes the traffic of other processes."""
    return max((ratio for name, ratio in values.items() if name != "wire"), default=0)


def _growth_row(cell: Cell) -> list[str]:
    crowded = cell.usage[NEIGHBORS]
    amounts = map(_number, (crowded.broker_cpu, crowded.read, crowded.written))
    return [*_label(cell), *_ratios(cell.growth(ITEMS)), *_ratios(cell.growth(NEIGHBORS)), *amounts]


def _label(cell: Cell) -> list[str]:
    return [cell.feature + " *" * cell.scans, cell.interface]


def _ratios(values: dict[str, float]) -> list[str]:
    return [f"{values[name]:,.1f}" if name in values else "-" for name in ("broker_cpu", "client_cpu", "files", "wire")]


def _number(value: float | None) -> str:
    return "-" if value is None else f"{value:,.0f}"


def _reasons(cells: list[Cell]) -> str:
    interfaces = defaultdict(list)
    for cell in cells:
        interfaces[cell.absent].append(cell.interface)
    return "; ".join(f"{', '.join(names)} ({reason})" for reason, names in interfaces.items())


def _table(titles: str, rows: Iterable[Sequence[str]]) -> str:
    lines = [titles.split("|"), *rows]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    return "\n".join(
        "  ".join(f"{text:{'<' if index < 2 else '>'}{widths[index]}}" for index, text in enumerate(line))
        for line in lines
    )
