"""Judges whether resource usage has leveled off."""

from collections.abc import Iterable, Mapping, Sequence
from statistics import median

MIB = 1 << 20
# A median may grow by the larger of an amount and a fraction.
TOLERANCES = {
    "anonymous_bytes": (4 * MIB, 0.05),
    "resident_bytes": (8 * MIB, 0.05),
    "disk_bytes": (2 * MIB, 0.10),
    "descriptors": (8, 0.0),
    "threads": (4, 0.0),
}
MIN_SAMPLES = 10
# The broker deletes its deltas at 8 MiB, which does not include the overhead of their files.
MAX_DELTA_BYTES = 16 * MIB


def judge(
    samples: Sequence[Mapping[str, str]], processes: Iterable[str], start: float, end: float
) -> tuple[list[str], list[str]]:
    """Compares the last third of the period with the first. Returns a table of the medians, and the problems."""
    table, problems = [], []
    period = [row for row in samples if start <= float(row["seconds"]) < end]
    if len({row["leadership"] for row in period}) > 1:
        problems.append("the leadership changed, which could hide a leak")
    for process in processes:
        thirds: list[list[Mapping[str, str]]] = [[], [], []]
        for row in period:
            if row["process"] == process:
                thirds[int(3 * (float(row["seconds"]) - start) / (end - start))].append(row)
        if min(map(len, thirds)) < MIN_SAMPLES:
            problems.append(f"{process} has too few samples")
            continue
        if len({row["pid"] for third in thirds for row in third}) > 1:
            problems.append(f"{process} restarted, which could hide a leak")
        if any(int(row.get("delta_bytes") or 0) > MAX_DELTA_BYTES for row in thirds[2]):
            problems.append(f"delta_bytes of {process} exceed {MAX_DELTA_BYTES // MIB} MiB")
        for metric, (amount, fraction) in TOLERANCES.items():
            if not thirds[0][0][metric]:
                continue
            medians = [median(int(row[metric]) for row in third) for third in thirds]
            shown = [f"{value / MIB:.1f} MiB" if metric.endswith("_bytes") else f"{value:g}" for value in medians]
            table.append(f"{process:14}{metric:16}" + "".join(f"{value:>12}" for value in shown))
            if medians[2] - medians[0] > max(amount, fraction * medians[0]):
                problems.append(f"{metric} of {process} grew from {shown[0]} to {shown[2]}")
    return table, problems
