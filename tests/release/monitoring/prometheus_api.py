"""A client for Prometheus's HTTP API."""

import json
import urllib.error
import urllib.parse
import urllib.request
from typing import Any

from harness.waiting import until

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(url: str) -> str:
    with OPENER.open(url, timeout=120) as response:
        return str(response.read().decode())


def responds(url: str) -> bool:
    try:
        get(url)
    except (urllib.error.URLError, ConnectionError):
        return False
    return True


class Prometheus:
    def __init__(self, url: str) -> None:
        self.url = url
        until("Prometheus is ready", lambda: responds(f"{url}/-/ready"))

    def call(self, path: str, **parameters: str) -> Any:
        return json.loads(get(f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"))["data"]

    def values(self, query: str) -> list[float]:
        """Omits NaN, which a graph does not show."""
        values = [series["value"][1] for series in self.call("query", query=query)["result"]]
        return [float(value) for value in values if value != "NaN"]

    def await_data(self, query: str) -> None:
        until(f"{query} returns data", lambda: self.values(query))

    def await_values(self, query: str, *values: float) -> None:
        until(f"{query} returns {values}", lambda: tuple(self.values(query)) == values)

    def label_values(self, selector: str, label: str) -> list[str]:
        return list(self.call(f"label/{label}/values", **{"match[]": selector}))

    def rules(self) -> list[dict[str, Any]]:
        return [rule for group in self.call("rules")["groups"] for rule in group["rules"]]

    def active_alerts(self) -> set[str]:
        """Pending or firing."""
        return {alert["labels"]["alertname"] for alert in self.call("alerts")["alerts"]}
