"""Reads a worker's health port, and checks the rules that every scrape must satisfy."""

import contextlib
import http.client
import re
from pathlib import Path

from harness.ports import reserved_port

from kit.problem import LIMIT, Problem

_MANUAL = Path(__file__).resolve().parents[3] / "docs/operations/monitoring.md"
_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
_SAMPLE = re.compile(r'penstock_worker_(\w+)(?:\{type="([^"]+)"(?:,(?:outcome|le)="([^"]+)")?\})? (\S+)')
_OUTCOMES = ("completed", "failed", "snoozed", "released", "cancelled", "lost")
_BOUNDS = (0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800, "+Inf")


class Scraper:
    def __init__(self) -> None:
        self._reservation = contextlib.ExitStack()
        self.address = f"127.0.0.1:{self._reservation.enter_context(reserved_port())}"

    def close(self) -> None:
        self._reservation.close()

    def scrape(self) -> dict[str, float]:
        """Returns the samples by name and label values, the status of each path, and `listening`."""
        try:
            statuses = {path: self._get(path)[0].status for path in ("/healthz", "/readyz", "/unknown")}
            response, text = self._get("/metrics?ignored=1")
        except ConnectionRefusedError:
            return {"listening": False}
        if (response.status, response.getheader("Content-Type")) != (200, _CONTENT_TYPE):
            raise Problem(f"/metrics: expected 200 and {_CONTENT_TYPE}, got {response.status} {response.headers}")
        _check_headers(text)
        samples = _parse(text)
        for type_ in {name.split()[1] for name in samples if " " in name}:
            _check_histogram(samples, type_)
        return {"listening": True, **statuses, **samples}

    def _get(self, path: str) -> tuple[http.client.HTTPResponse, str]:
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=LIMIT)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response, response.read().decode()


def _check_headers(text: str) -> None:
    """The metrics have the names, types and descriptions in the manual."""
    documented = re.findall(r"^\| `(penstock_worker_\w+)` \| (\w+) \|.*\| (.*) \|$", _MANUAL.read_text(), re.MULTILINE)
    expected = {
        line for name, kind, help_ in documented for line in (f"# HELP {name} {help_}", f"# TYPE {name} {kind}")
    }
    if different := expected ^ {line for line in text.splitlines() if line.startswith("#")}:
        raise Problem(f"/metrics and {_MANUAL.name} differ in {sorted(different)}")


def _parse(text: str) -> dict[str, float]:
    samples: dict[str, float] = {}
    for line in text.splitlines():
        if line.startswith("#"):
            continue
        match = _SAMPLE.fullmatch(line)
        if match is None or (name := " ".join(filter(None, match.groups()[:3]))) in samples:
            raise Problem(f"/metrics: invalid or duplicate sample: {line}")
        samples[name] = float(match[4])
    return samples


def _check_histogram(samples: dict[str, float], type_: str) -> None:
    """Every attempt has one outcome and one observation."""
    try:
        attempts = sum(samples[f"attempts_total {type_} {outcome}"] for outcome in _OUTCOMES)
        buckets = [samples[f"handler_seconds_bucket {type_} {bound}"] for bound in _BOUNDS] if attempts else [0.0]
    except KeyError as error:
        raise Problem(f"/metrics: no sample {error}") from None
    count = samples.get(f"handler_seconds_count {type_}", 0)
    if buckets != sorted(buckets) or not attempts == count == buckets[-1]:
        raise Problem(f"/metrics: type {type_} has {attempts} attempts, but the count {count} and buckets {buckets}")
