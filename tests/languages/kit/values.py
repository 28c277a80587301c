"""What cases write, against what drivers and the broker say."""

import base64
import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from kit.problem import BadCase, Problem, short

BYTES = {"payload", "result", "checkpoint", "data", "reader"}
"""Fields whose values are bytes: text in cases, base64 on the way."""

_NAME = re.compile(r"\$(\$|[a-z][a-z0-9_]*)")
_ABSENT = object()


@dataclass
class Tagged:
    """A value with a tag, for instance `!as task` or `!has priority`."""

    tag: str
    value: Any


def text_of(value: Any) -> bytes:
    """Bytes as cases write them: a text, {hex: 00ff}, or {text: x, times: 1000}."""
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, dict) and "hex" in value:
        return bytes.fromhex(str(value["hex"]))
    if isinstance(value, dict) and "times" in value:
        return str(value["text"]).encode() * int(value["times"])
    raise BadCase(f"no bytes: {value!r}")


class Names:
    """The names of a case: what `!as NAME` saved, for `$NAME`."""

    def __init__(self, known: dict[str, Any]) -> None:
        self._known = known

    def fill(self, value: Any, key: str = "") -> Any:
        """The value with what its names stand for, and with bytes in base64."""
        if isinstance(value, Tagged):
            return Tagged(value.tag, value.value if value.tag == "as" else self.fill(value.value))
        if key in BYTES:
            return base64.b64encode(text_of(self.fill(value))).decode()
        if isinstance(value, dict):
            return {self.fill(name): self.fill(item, name) for name, item in value.items()}
        if isinstance(value, list):
            return [self.fill(item) for item in value]
        if not isinstance(value, str):
            return value
        whole = _NAME.fullmatch(value)
        if whole and whole[1] != "$":
            return self._get(whole[1])
        return _NAME.sub(lambda found: "$" if found[1] == "$" else str(self._get(found[1])), value)

    def save(self, name: str, value: Any) -> None:
        self._known[name] = value

    def _get(self, name: str) -> Any:
        if name not in self._known:
            raise BadCase(f"nothing was saved as {name}")
        return self._known[name]

    def check(self, wanted: Any, came: Any) -> None:
        """Problem: it is something else, where, and what was expected. Saves what it is asked to."""
        saved: dict[str, Any] = {}
        self._check(wanted, came, "", saved)
        self._known.update(saved)

    def fits(self, wanted: Any, came: Any) -> bool:
        try:
            self.check(wanted, came)
        except Problem:
            return False
        return True

    def _check(self, wanted: Any, came: Any, where: str, saved: dict[str, Any]) -> None:
        if isinstance(wanted, Tagged):
            self._check_tag(wanted, came, where, saved)
        elif where.rpartition(".")[2] in BYTES and not isinstance(wanted, dict | list):
            _compare(_bytes(wanted), _bytes(came), where)
        elif isinstance(wanted, dict):
            if came is _ABSENT or came is None:
                came = {}
            if not isinstance(came, dict):
                raise Problem(f"{where or 'it'}: expected fields, came {_show(came)}")
            for key, value in wanted.items():
                self._check(value, came.get(key, _ABSENT), f"{where}.{key}".lstrip("."), saved)
        elif isinstance(wanted, list):
            self._check_list(wanted, [] if came is _ABSENT or came is None else came, where, saved)
        else:
            _compare(wanted, came, where)

    def _check_list(self, wanted: list[Any], came: Any, where: str, saved: dict[str, Any]) -> None:
        if not isinstance(came, list) or len(came) != len(wanted):
            raise Problem(f"{where or 'it'}: expected {len(wanted)} of them, {_show(wanted)}, came {_show(came)}")
        for number, (want, item) in enumerate(zip(wanted, came, strict=True)):
            self._check(want, item, f"{where}[{number}]", saved)

    def _check_tag(self, wanted: Tagged, came: Any, where: str, saved: dict[str, Any]) -> None:
        tag, value = wanted.tag, wanted.value
        if tag == "json":
            data = _bytes(came)
            try:
                parsed = json.loads(data)
            except ValueError:
                raise Problem(f"{where}: expected JSON, came {_show(data)}") from None
            self._check(value, parsed, f"{where} as JSON", saved)
            return
        if came is _ABSENT or came is None:
            raise Problem(f"{where}: expected {_show(wanted)}, came nothing")
        if where.rpartition(".")[2] in BYTES:
            came = _bytes(came).decode(errors="replace")
        if tag == "as":
            saved[value] = came
        elif tag in ("any-order", "with"):
            rest = self._take_each(value, came, where, saved)
            if rest and tag == "any-order":
                raise Problem(f"{where}: expected no more than {_show(value)}, came also {_show(rest)}")
        elif not _TESTS[tag](value, came):
            raise Problem(f"{where}: expected {_show(wanted)}, came {_show(came)}")

    def _take_each(self, wanted: list[Any], came: Any, where: str, saved: dict[str, Any]) -> list[Any]:
        """Finds one for each that is wanted, and returns the others."""
        rest = list(came)
        for want in wanted:
            for item in rest:
                found: dict[str, Any] = {}
                try:
                    self._check(want, item, where, found)
                except Problem:
                    continue
                rest.remove(item)
                saved.update(found)
                break
            else:
                raise Problem(f"{where}: expected one that is {_show(want)} in {_show(came)}")
        return rest


def _number(value: Any) -> float:
    """Whole numbers stay as they are, for the large ones."""
    return int(value) if isinstance(value, int) or str(value).lstrip("-").isdigit() else float(value)


def _partition_of(task_id: str) -> int:
    """The first byte of an id, which is 64 bits in 13 letters of Crockford's base 32."""
    first, second = ("0123456789abcdefghjkmnpqrstvwxyz".index(letter) for letter in task_id[:2])
    return first << 4 | second >> 1


_TESTS: dict[str, Callable[[Any, Any], bool]] = {
    "has": lambda part, came: str(part).lower() in str(came).lower(),
    "over": lambda least, came: _number(came) > _number(least),
    "under": lambda most, came: _number(came) < _number(most),
    "size": lambda size, came: len(came) == size,
    "range": lambda size, came: came == list(range(size)),
    "not": lambda other, came: came != other,
    "partition": lambda number, came: _partition_of(came) == number,
}
TAGS = {*_TESTS, "as", "json", "any-order", "with"}


def _bytes(value: Any) -> bytes:
    """What base64 stands for; nothing is empty."""
    if value is _ABSENT or value is None:
        return b""
    try:
        return base64.b64decode(value, validate=True)
    except (ValueError, TypeError):
        raise Problem(f"{_show(value)} is no base64") from None


def _compare(wanted: Any, came: Any, where: str) -> None:
    """What is left out is the same as false, 0 or empty; large numbers may come as texts."""
    if came is _ABSENT or came is None:
        same = not wanted
    elif wanted is None:
        same = not came
    elif isinstance(wanted, bool) or isinstance(came, bool):
        same = wanted is came
    elif isinstance(wanted, int | float):
        try:
            number = _number(came)
            both_whole = isinstance(number, int) and isinstance(wanted, int)
            same = number == wanted if both_whole else abs(number - wanted) <= 1e-9 * max(1.0, abs(wanted))
        except (TypeError, ValueError):
            same = False
    else:
        same = wanted == came or _same_time(wanted, came)
    if not same:
        raise Problem(f"{where or 'it'}: expected {_show(wanted)}, came {_show(came)}")


_TIME = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d+))?(?:Z|\+00:00)")


def _same_time(wanted: Any, came: Any) -> bool:
    """Times may have more or fewer digits after the second."""
    if not isinstance(wanted, str) or not isinstance(came, str):
        return False
    one, other = _TIME.fullmatch(wanted), _TIME.fullmatch(came)
    if one is None or other is None:
        return False
    return one[1] == other[1] and (one[2] or "").rstrip("0") == (other[2] or "").rstrip("0")


def _show(value: Any) -> str:
    if value is _ABSENT or value is None:
        return "nothing"
    if isinstance(value, Tagged):
        return f"!{value.tag} {_show(value.value)}"
    if isinstance(value, bytes):
        return short(repr(value)[1:], 120)
    if isinstance(value, dict):
        return short("{" + ", ".join(f"{key}: {_show(item)}" for key, item in value.items()) + "}", 300)
    if isinstance(value, list):
        return short("[" + ", ".join(_show(item) for item in value) + "]", 300)
    return short(json.dumps(value, ensure_ascii=False), 200)
