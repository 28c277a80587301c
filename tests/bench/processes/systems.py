"""The servers and load programs that are compared."""

import sys
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

import queue_servers
from harness.paths import BIN, BUILD, ROOT

LOAD = Path(__file__).resolve().parent / "load"
LANGUAGES = ("cpp", "python", "node", "go")
PYTHON = [sys.executable, f"{LOAD}/python_load.py"]
NODE = ["node", f"{LOAD}/node_load.cjs"]


class System(NamedTuple):
    name: str
    language: str
    start_server: Callable[[ExitStack, Path], queue_servers.Server]
    load: list[str]  # the role and the port are appended
    polls: bool = False  # its idle workers use much CPU time


def penstock_systems(prefix: str, build: Path) -> list[System]:
    loads = {
        "cpp": [f"{build}/bin/penstock_load"],
        "python": ["env", f"PYTHONPATH={build}/bench/libraries", *PYTHON, "penstock"],
        "node": ["env", f"NODE_PATH={build}/bench/libraries", *NODE, "penstock"],
        "go": [f"{build}/bench/go/penstock_load"],
    }
    return [
        System(f"{prefix}-{language}", language, partial(queue_servers.penstock, build), loads[language])
        for language in LANGUAGES
    ]


def redis_systems(name: str, language: str, load: list[str], polls: bool = False) -> list[System]:
    return [
        System(name, language, partial(queue_servers.redis, "always"), load, polls),
        System(f"{name}-everysec", language, partial(queue_servers.redis, "everysec"), load, polls),
    ]


def all_systems(baseline: Path | None = None) -> list[System]:
    node_modules = ROOT / "client/typescript/bench/node_modules"
    return [
        *penstock_systems("penstock", BUILD),
        *(penstock_systems("baseline", baseline.resolve()) if baseline else []),
        *redis_systems("redis-list", "cpp", [f"{BIN}/redis_load"]),
        System("rabbitmq", "cpp", queue_servers.rabbitmq, [f"{BIN}/rabbitmq_load"]),
        *redis_systems("celery", "python", [*PYTHON, "celery"]),
        *redis_systems("bullmq", "node", ["env", f"NODE_PATH={node_modules}", *NODE, "bullmq"]),
        *redis_systems("asynq", "go", [f"{BUILD}/bench/go/asynq_load"], polls=True),
    ]
