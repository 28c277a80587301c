"""Reads a broker's Prometheus metrics."""

import re
import urllib.request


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
