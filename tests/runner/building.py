"""Builds targets and reports how the compiler cache did."""

import os
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path


def build(root: Path, preset: str, targets: Iterable[str], jobs: int) -> bool:
    with tempfile.NamedTemporaryFile("r") as log:
        done = subprocess.run(
            [root / "tests/runner/build_preset", str(jobs), preset, *sorted(targets)],
            env={**os.environ, "CCACHE_STATSLOG": log.name},
        )
        hits, total = cache_hits(log.read())
    if total:
        print(f"    compiler cache: {hits} of {total} hits ({100 * hits // total} %)")
    return done.returncode == 0


def cache_hits(stats_log: str) -> tuple[int, int]:
    """Hits and compilations. ccache logs "# FILE" for each compilation, and then the names of its counters."""
    lines = stats_log.splitlines()
    hits = sum(line in ("direct_cache_hit", "preprocessed_cache_hit") for line in lines)
    return hits, sum(line.startswith("#") for line in lines)
