"""The configuration files under test."""

from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[3]
MONITORING = ROOT / "deploy/monitoring"


def load(name: str) -> Any:
    return yaml.safe_load((MONITORING / name).read_text())


def alert_rules() -> list[dict[str, Any]]:
    return [rule for group in load("prometheus/alerts.yaml")["groups"] for rule in group["rules"]]
