"""Finds the methods, SQS actions and commands of the product that a run has not called."""

import re
import subprocess
from pathlib import Path

from harness.paths import ROOT
from via_http import SERVICES

# What the benchmark leaves out on purpose, with the reason. A command stands for its subcommands too.
EXCUSED = {
    "Work": "only libraries call it, for every worker",
    "EnqueueStream": "only libraries call it, for enqueues",
    "ClusterService": "needs a cluster; see tests/cluster/rates.py",
    "DevService": "only for tests",
    "penstock cluster": "needs a cluster; see tests/cluster/rates.py",
    "penstock top": "needs a terminal, and repeats `status`",
    **dict.fromkeys(["penstock bench", "penstock debug"], "a measurement itself"),
    **dict.fromkeys(
        ["penstock access token", "penstock completion", "penstock spool status", "penstock tls", "penstock version"],
        "does not call the broker",
    ),
    **dict.fromkeys(
        ["penstock dead show", "penstock task payload", "penstock task checkpoint"], "the same call as `task get`"
    ),
    **dict.fromkeys(["penstock dead list", "penstock workflow list"], "`task list` with a filter"),
    "penstock workflow cancel": "the same call as `task cancel`",
    "penstock bulk wait": "part of every other bulk command",
    # Features without a method of their own.
    "the Celery transport": "its calls are timed; see tests/features/celery/bench.py for the transport",
    "penstock-relay": "its calls are timed; see tests/features/relay/sources/kafka_bench.py for the program",
    "outbox inserts": "they call only the database; see client/go/bench",
    "TLS and OpenID Connect": "see tests/bench/jwt_cost.py",
    "restores and off-site copies": "they do not call the broker",
    "quarantine, run timeouts and cooldowns": "they need a lost worker or a long wait",
    "stale cache entries and retention": "they need a long wait",
    "OpenTelemetry spans": "the drivers do not record them; trace headers are timed",
}


def _commands(programs: Path) -> set[str]:
    script = subprocess.check_output([programs / "penstock", "completion", "fish"], text=True)
    words = re.findall(r"""-n "__penstock_at '([a-z ]*)'" -a ([a-z-]+) -d""", script)
    commands = {f"penstock{parent} {word}" for parent, word in words}
    return commands - {f"penstock{parent}" for parent, _ in words}


def untimed(programs: Path, used: dict[str, set[str]]) -> list[str]:
    """`used` is what a run of all features has called, by interface."""
    methods = {method for method, service in SERVICES.items() if service not in EXCUSED} - used["http"]
    actions = set(re.findall(r"rpc (\w+)", (ROOT / "proto/penstock/internal/v1/sqs.proto").read_text())) - used["sqs"]
    commands = {
        command
        for command in _commands(programs)
        if not any(f"penstock {template} ".startswith(f"{command} ") for template in used["cli"])
        and command.rpartition(" ")[0] not in EXCUSED
    }
    return sorted((methods | {f"SQS {action}" for action in actions} | commands) - EXCUSED.keys())
