"""Reads the cases; tests/languages/README.md describes their form."""

import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from kit.problem import BadCase
from kit.values import TAGS, Tagged

STEPS = {
    "do",
    "answer",
    "event",
    "none",
    "broker",
    "call",
    "task",
    "network",
    "handlers",
    "access",
    "token_file",
    "jwt",
    "logged",
    "not_logged",
    "cluster",
    "producer",
    "driver",
    "freeze",
    "proxy",
    "tls_files",
    "scrape",
    "output",
    "pending",
}
"""What a step is named by: its first field."""
_FIELDS = ("rule", "each", "slow", "broker", "access", "cluster", "partitions", "given", "when", "then")


@dataclass
class Case:
    """One rule, and how it shows."""

    name: str
    file: str
    broker: dict[str, Any]
    steps: list[dict[str, Any]]
    slow: bool = False
    access: dict[str, Any] | None = None
    cluster: bool = False
    partitions: list[str] = field(default_factory=list)
    each: Any = None

    @property
    def setup(self) -> str:
        """Cases of a cluster share it if this is the same."""
        return repr((self.partitions, self.access))


class _Loader(yaml.SafeLoader):
    """YAML 1.2's idea of what a plain word is: no times, and `on` and `no` are texts."""


_Loader.yaml_implicit_resolvers = {
    first: [(tag, regexp) for tag, regexp in resolvers if not tag.endswith((":timestamp", ":bool", ":merge", ":value"))]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}
_Loader.add_implicit_resolver("tag:yaml.org,2002:bool", re.compile("^(?:true|false)$"), list("tf"))


def _construct_tag(loader: Any, tag: str, node: yaml.Node) -> Tagged:
    if tag not in TAGS:
        raise BadCase(f"there is no !{tag}")
    if isinstance(node, yaml.ScalarNode):
        # As it would be read without the tag; in quotes it is a text.
        kind = loader.resolve(yaml.ScalarNode, node.value, (node.style is None, node.style is not None))
        return Tagged(tag, loader.construct_object(yaml.ScalarNode(kind, node.value)))
    if isinstance(node, yaml.SequenceNode):
        return Tagged(tag, loader.construct_sequence(node, deep=True))
    assert isinstance(node, yaml.MappingNode)
    return Tagged(tag, loader.construct_mapping(node, deep=True))


_Loader.add_multi_constructor("!", _construct_tag)


def read_cases(folder: Path) -> list[Case]:
    """All of them. BadCase: one is written wrongly."""
    cases = []
    for path in sorted(folder.glob("*.yaml")):
        try:
            loader = _Loader(path.read_text())
            found = loader.get_data()
        except yaml.YAMLError as error:
            raise BadCase(f"{path}: {error}") from None
        cases += [_case(path, raw, each) for raw in found for each in raw.get("each", [None])]
    names = [case.name for case in cases]
    for name in names:
        if names.count(name) > 1:
            raise BadCase(f"two cases are called: {name}")
    return cases


def _case(path: Path, raw: dict[str, Any], each: Any) -> Case:
    unknown = raw.keys() - set(_FIELDS)
    if unknown or "rule" not in raw or "then" not in raw:
        raise BadCase(f"{path}: a case has {', '.join(_FIELDS)}; not {', '.join(unknown) or raw}")
    steps = [step for part in ("given", "when", "then") for step in raw.get(part, [])]
    for step in steps:
        if next(iter(step)) not in STEPS:
            raise BadCase(f"{path}: {raw['rule']}: a step begins with one of {', '.join(sorted(STEPS))}: {step}")
    if raw.get("cluster") and "broker" in raw:
        raise BadCase(f"{path}: {raw['rule']}: cases share a cluster, so it takes no options of a broker")
    if "partitions" in raw and not raw.get("cluster"):
        raise BadCase(f"{path}: {raw['rule']}: only a case with `cluster: true` has partitions")
    slow, cluster = raw.get("slow", False), raw.get("cluster", False)
    access, partitions = raw.get("access"), raw.get("partitions", [])
    if isinstance(slow, dict):
        slow = each not in slow["except"]
    name = raw["rule"].replace("$each", str(each))
    return Case(name, path.stem, raw.get("broker", {}), steps, slow, access, cluster, partitions, each)
