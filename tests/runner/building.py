"""Builds targets and reports how the compiler cache did."""

import os
import tempfile

from processes import Processes, say
from steps import Request


def build(processes: Processes, request: Request, phase: str, preset: str, targets: set[str]) -> bool:
    command = [str(request.root / "tests/runner/build_preset"), str(request.jobs), preset, *sorted(targets)]
    with tempfile.NamedTemporaryFile("r") as log:
        environment = {**os.environ, "CCACHE_STATSLOG": log.name}
        if request.area or phase == "configure":
            code = processes.run(phase, command, env=environment)
        else:
            # Tests run meanwhile: they get the CPU first, and share the terminal.
            code = processes.run(phase, ["nice", "-n", "10", *command], say, env=environment)
        hits, total = cache_hits(log.read())
    if total:
        say(f"    compiler cache: {hits} of {total} hits ({100 * hits // total} %)")
    return code == 0


def cache_hits(stats_log: str) -> tuple[int, int]:
    """Hits and compilations. ccache logs "# FILE" for each compilation, and then the names of its counters."""
    lines = stats_log.splitlines()
    hits = sum(line in ("direct_cache_hit", "preprocessed_cache_hit") for line in lines)
    return hits, sum(line.startswith("#") for line in lines)
