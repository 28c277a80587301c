"""Runs Helm and other programs."""

import json
import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import yaml

from harness.old_build import FORMAT_5_RELEASE, PREVIOUS_RELEASE, extract

Json = dict[str, Any]
T = TypeVar("T")

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy/helm/penstock"
BIN = Path(os.environ["PENSTOCK_BIN"])
# The commit of the previous release, which is also the tag of its image.
RELEASED = PREVIOUS_RELEASE
WITHOUT_ROLLOUT_CONTROLLER = FORMAT_5_RELEASE
PLAINTEXT = "insecure.allowPlaintext=true"
# Only ends a test that hangs.
TIMEOUT_SECONDS = 600


class CommandError(Exception):
    """A program has failed. The message contains its output."""


def run(*command: str | Path, stdin: str = "") -> str:
    result = subprocess.run(command, input=stdin, capture_output=True, text=True)
    if result.returncode != 0:
        raise CommandError(f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


def eventually(what: str, probe: Callable[[], T | None]) -> T:
    """Retries until the probe returns a true value without a failing command."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    failure = None
    while time.monotonic() < deadline:
        try:
            if result := probe():
                return result
        except CommandError as error:
            failure = error
        time.sleep(0.5)
    raise TimeoutError(f"timed out waiting until {what}") from failure


def settings(*items: str) -> list[str]:
    """Helm's flags for items that are either KEY=VALUE or the name of a file in values/."""
    directory = Path(__file__).with_name("values")
    return [f"--set={item}" if "=" in item else f"--values={directory / item}.yaml" for item in items]


def plaintext_for(chart: Path) -> tuple[str, ...]:
    """The item that allows plaintext, if the chart has that value."""
    has_value = chart.is_file() or "insecure" in yaml.safe_load((chart / "values.yaml").read_text())
    return (PLAINTEXT,) if has_value else ()


def released_chart(directory: Path, commit: str = RELEASED) -> Path:
    """Extracts a release's chart."""
    extract(commit, directory / "released", "deploy/helm")
    return directory / "released/deploy/helm/penstock"


def render(*items: str, values: Json | None = None, release: str = "penstock", chart: Path = CHART) -> dict[str, Json]:
    """The chart's objects by KIND/NAME. Plaintext is allowed unless an item says otherwise."""
    flags = ["--namespace=jobs", "--kube-version=1.34.0", *settings(PLAINTEXT, *items), "--values=-"]
    text = run("helm", "template", release, chart, *flags, stdin=json.dumps(values or {}))
    return {f"{one['kind']}/{one['metadata']['name']}": one for one in yaml.safe_load_all(text) if one}
