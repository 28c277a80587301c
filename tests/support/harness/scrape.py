"""Reads a broker's Prometheus metrics."""

import re
import urllib.request

from harness.broker import Broker
from harness.waiting import until


class Scrape:
    def __init__(self, address: str) -> None:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/metrics") as response:
            self.text: str = response.read().decode()
        self.series = [
            (name, dict(re.findall(r'(\w+)="([^"]*)"', labels)), float(value))
            for name, labels, value in re.findall(r"^(\w+)(\S*) (\S+)$", self.text, re.MULTILINE)
        ]

    def values(self, name: str, **labels: str) -> list[float]:
        """Returns the values of the series of penstock_NAME that have these labels."""
        return [value for own, has, value in self.series if own == f"penstock_{name}" and labels.items() <= has.items()]


def scrape(broker: Broker) -> Scrape:
    """Retries scrapes that time out on a busy machine."""

    def complete() -> Scrape | None:
        metrics = Scrape(f"127.0.0.1:{broker.http_port}")
        return None if any(metrics.values("scrape_incomplete")) else metrics

    return until(complete)
