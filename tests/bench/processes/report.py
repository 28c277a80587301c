"""Formats the rounds of all systems as Markdown tables."""

from statistics import median

from deployment import PACED_RATE, Figures
from systems import System

# The heading and the number format of each figure.
COLUMNS = {
    "tasks_per_second": ("Tasks/s", ",.0f"),
    "server_cpu_us": ("Server CPU µs/task", ",.0f"),
    "client_cpu_us": ("Client CPU µs/task", ",.0f"),
    "start_p50_ms": ("Start p50 ms", ".2f"),
    "start_p99_ms": ("Start p99 ms", ".1f"),
}


def _spread(values: list[float], style: str) -> str:
    return f"{median(values):{style}} ({min(values):{style}} to {max(values):{style}})"


def _table(title: str, rows: dict[str, list[Figures]], style: str = "") -> str:
    cells = [[title, *(heading for heading, _ in COLUMNS.values())]]
    for name, rounds in rows.items():
        cells.append([name, *(_spread([each[key] for each in rounds], style or COLUMNS[key][1]) for key in COLUMNS)])
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    cells.insert(1, ["-" * width for width in widths])
    return "\n".join(f"| {' | '.join(map(str.ljust, row, widths))} |" for row in cells)


def format_results(systems: list[System], results: dict[str, list[Figures]]) -> str:
    ratios = {}
    for system in systems:
        own = f"penstock-{system.language}"
        if own in results and own != system.name:
            pairs = zip(results[own], results[system.name], strict=True)
            ratios[f"{own} / {system.name}"] = [{key: a[key] / b[key] for key in COLUMNS} for a, b in pairs]
    parts = [_table("Median (range)", results)]
    if ratios:
        parts.append(_table("Ratio per round", ratios, ".2f"))
    for name, rounds in results.items():
        rate = median(each["paced_tasks_per_second"] for each in rounds)
        if rate < 0.9 * PACED_RATE:
            parts.append(f"Warning: the latency of {name} was measured at {rate:.0f} tasks/s instead of {PACED_RATE}.")
    return "\n\n".join(parts)
