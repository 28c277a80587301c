"""Measures the resources of a process or a directory, as the operating system reports them."""

import contextlib
import os
from pathlib import Path

# RocksDB's text log rotates at a fixed size, which takes hours to reach.
DIAGNOSTIC_LOGS = {"LOG", "LOG.old"}
# A table's properties, which are near its end, name its column family.
DELTA_PROPERTY = b"namedeltas"
PROPERTIES_BYTES = 4096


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


def disk_usage(directory: Path) -> dict[str, int]:
    """Counts deltas separately, because they accumulate for longer than an hour before a checkpoint deletes them."""
    usage = {"disk_bytes": 0, "delta_bytes": 0}
    for parent, _, names in os.walk(directory):
        for name in set(names) - DIAGNOSTIC_LOGS:
            with contextlib.suppress(FileNotFoundError), Path(parent, name).open("rb") as file:
                size = os.fstat(file.fileno()).st_size
                file.seek(max(size - PROPERTIES_BYTES, 0))
                is_delta = name.endswith(".sst") and DELTA_PROPERTY in file.read()
                usage["delta_bytes" if is_delta else "disk_bytes"] += size
    return usage
