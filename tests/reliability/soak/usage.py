"""Measures the resources of a process or a directory, as the operating system reports them."""

import contextlib
import os
from pathlib import Path

# RocksDB's text log rotates at a fixed size, which takes hours to reach.
DIAGNOSTIC_LOGS = {"LOG", "LOG.old"}


def process_usage(pid: int) -> dict[str, int]:
    """Returns nothing if the process has exited."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
        descriptors = len(os.listdir(f"/proc/{pid}/fd"))
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    except (FileNotFoundError, ProcessLookupError, PermissionError):  # A zombie's descriptors belong to root.
        return {}
    status = {words[0]: words[1] for words in map(str.split, lines) if len(words) > 1}
    if "RssAnon:" not in status:
        return {}
    return {
        "pid": pid,
        "anonymous_bytes": (int(status["RssAnon:"]) + int(status["VmSwap:"])) * 1024,
        "resident_bytes": int(status["VmRSS:"]) * 1024,
        "descriptors": descriptors,
        "threads": int(status["Threads:"]),
        "cpu_ms": sum(map(int, stat[11:15])) * 1000 // os.sysconf("SC_CLK_TCK"),
    }


def directory_bytes(directory: Path) -> int:
    total = 0
    for parent, _, names in os.walk(directory):
        for name in set(names) - DIAGNOSTIC_LOGS:
            with contextlib.suppress(FileNotFoundError):
                total += Path(parent, name).stat().st_size
    return total
