"""Describes the machine and the software, and checks that the machine is idle."""

import importlib.metadata
import json
import os
import platform
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

from harness.paths import BIN, BUILD, ROOT

MAX_BUSY_CORES = 0.15
IDLE_WAIT_SECONDS = 60


class Shares(NamedTuple):
    """Fractions of the time of all processors."""

    busy: float
    steal: float


def read_ticks() -> list[int]:
    return [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]


def shares(before: list[int], after: list[int]) -> Shares:
    user, nice, system, idle, iowait, irq, softirq, steal = (b - a for a, b in zip(before, after, strict=True))
    busy = user + nice + system + irq + softirq
    total = busy + idle + iowait + steal
    return Shares(busy / total, steal / total)


def busy_cores() -> float:
    before = read_ticks()
    time.sleep(1)
    return shares(before, read_ticks()).busy * os.sysconf("SC_NPROCESSORS_ONLN")


def await_idle() -> float:
    deadline = time.monotonic() + IDLE_WAIT_SECONDS
    while (cores := busy_cores()) > MAX_BUSY_CORES:
        if time.monotonic() > deadline:
            sys.exit(f"Other processes use {cores:.2f} cores. Stop them and pass --resume, or pass --allow-busy.")
    return cores


def _find(pattern: str, text: str) -> str:
    found = re.search(pattern, text, re.MULTILINE)
    return found[1] if found else "unknown"


def _version(*command: str | Path) -> str:
    try:
        return _find(r"(\d+\.\d+\.\d+)", subprocess.check_output(command, text=True))
    except (OSError, subprocess.CalledProcessError):
        return "unknown"  # A section that needs the program reports the error.


def build_type(build: Path) -> str:
    cache = build / "CMakeCache.txt"
    return _find(r"^CMAKE_BUILD_TYPE:\w+=(.+)", cache.read_text() if cache.exists() else "")


def describe() -> dict[str, str]:
    processor = _find(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text()).replace("(R)", "")
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    bullmq = ROOT / "client/typescript/bench/node_modules/bullmq/package.json"
    go_module = ROOT / "tests/bench/processes/load/go/go.mod"
    versions = {
        "Redis": _version("redis-server", "--version"),
        "RabbitMQ": _version("dpkg-query", "--show", "rabbitmq-server"),
        "etcd": _version("etcd", "--version"),
        "Celery": importlib.metadata.version("celery"),
        "BullMQ": json.loads(bullmq.read_text())["version"],
        "asynq": _find(r"hibiken/asynq v(\S+)", go_module.read_text()),
        "Python": platform.python_version(),
        "Node.js": _version("node", "--version"),
        "Go": _version("go", "version"),
    }
    return {
        "Machine": f"{len(os.sched_getaffinity(0))} cores ({processor}), {memory:.0f} GiB of memory",
        "System": f"{platform.freedesktop_os_release()['PRETTY_NAME']}, Linux {platform.release().partition('-')[0]}",
        "Penstock": f"{_version(BIN / 'penstock-broker', '--version')}, build type {build_type(BUILD)}",
        "Other software": ", ".join(f"{name} {version}" for name, version in versions.items()),
    }
