"""Expands the dashboard's variables as Grafana does."""

import re
import string

from files import load
from prometheus_api import Prometheus

DASHBOARD = load("grafana/penstock.json")


def queries(prometheus: Prometheus, **selected: str) -> dict[str, list[str]]:
    """The queries of each panel, by title. Variables that are not selected have their defaults."""
    values = {"__rate_interval": "20m"}  # Covers a whole test.
    for variable in DASHBOARD["templating"]["list"]:
        if variable["type"] != "query":
            continue
        query = string.Template(variable["query"]).substitute(values)
        [(selector, label)] = re.findall(r"^label_values\((.+), (\w+)\)$", query)
        name, options = variable["name"], prometheus.label_values(selector, label)
        if name in selected:
            assert selected[name] in options, f"{query} returns {options}"
        values[name] = selected.get(name) or variable.get("allValue") or options[0]
    return {
        panel["title"]: [string.Template(target["expr"]).substitute(values) for target in panel["targets"]]
        for panel in DASHBOARD["panels"]
        if panel["type"] != "row"
    }
