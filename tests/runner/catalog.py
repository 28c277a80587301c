"""The tests of a preset, as cmake/PenstockTests.cmake has registered them."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class Test:
    name: str
    command: list[str]  # empty until its program is built
    properties: dict[str, Any]

    def labels(self, kind: str) -> list[str]:
        """The values of its labels "kind:value"."""
        labels = self.properties.get("LABELS", [])
        return [label.partition(":")[2] for label in labels if label.startswith(f"{kind}:")]

    def values(self, name: str) -> frozenset[str]:
        """The values of a list property."""
        return frozenset(self.properties.get(name, []))

    @property
    def cost(self) -> float:
        return float(self.properties.get("COST", 0))

    @property
    def area(self) -> str:
        return self.labels("area")[0]

    @property
    def base_name(self) -> str:
        """The same in both tiers."""
        return self.name.removesuffix(".full")


class CatalogError(Exception):
    pass


def load(root: Path, *selection: str) -> list[Test]:
    """The tests that these arguments of ctest select."""
    listing = subprocess.run(["ctest", *selection, "--show-only=json-v1"], cwd=root, capture_output=True, text=True)
    if listing.returncode != 0:
        raise CatalogError(f"ctest cannot list the tests: {listing.stderr}")
    tests = []
    for entry in json.loads(listing.stdout)["tests"]:
        properties = {item["name"]: item["value"] for item in entry.get("properties", [])}
        test = Test(entry["name"], entry.get("command", []), properties)
        if not test.labels("tier"):
            raise CatalogError(f"{test.name} is in no tier; register it with penstock_check or penstock_test")
        tests.append(test)
    return tests


def with_fixtures(tests: list[Test], listed: list[Test]) -> list[Test]:
    """Adds the listed tests that set up and clean up the fixtures of `tests`."""
    needed = {name for test in tests for name in test.values("FIXTURES_REQUIRED") | test.values("FIXTURES_CLEANUP")}
    providers = [test for test in listed if needed & (test.values("FIXTURES_SETUP") | test.values("FIXTURES_CLEANUP"))]
    added = [test for test in providers if test not in tests]
    return with_fixtures(tests + added, listed) if added else tests


def default_tier(tests: list[Test]) -> set[str]:
    return {test.base_name for test in tests if "default" in test.labels("tier")}


def preset_environment(root: Path, name: str) -> dict[str, str]:
    presets = json.loads((root / "CMakePresets.json").read_text())["testPresets"]
    preset = next(one for one in presets if one["name"] == name)
    inherited = preset_environment(root, preset["inherits"]) if "inherits" in preset else {}
    return {**inherited, **preset.get("environment", {})}
