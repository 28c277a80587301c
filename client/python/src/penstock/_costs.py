"""Validates named costs, for task options and for reports."""

from __future__ import annotations

import operator
import re
from collections.abc import Mapping
from typing import Any

from penstock.errors import InvalidArgument

_UNIT = re.compile(r"[A-Za-z0-9._:/-]{1,64}")
_UNITS_MAX = 8
_AMOUNT_MAX = 10**12


def checked_costs(costs: Any, field: str) -> dict[str, int]:
    def invalid(problem: str) -> InvalidArgument:
        return InvalidArgument(f"{field}: {problem}", field=field)

    if not isinstance(costs, Mapping):
        raise invalid(f'must be a dict such as {{"tokens": 1000}}, got {costs!r:.80}')
    if len(costs) > _UNITS_MAX:
        raise invalid(f"must have at most {_UNITS_MAX} units, got {len(costs)}")
    for unit, amount in costs.items():
        if not isinstance(unit, str) or not _UNIT.fullmatch(unit):
            raise invalid(f"a unit must be 1 to 64 of A-Z a-z 0-9 . _ : - /, got {unit!r:.80}")
        if isinstance(amount, bool) or not hasattr(amount, "__index__") or not 0 <= amount <= _AMOUNT_MAX:
            raise invalid(f"{unit} must be an integer from 0 to {_AMOUNT_MAX:,}, got {amount!r:.80}")
    return {unit: operator.index(amount) for unit, amount in costs.items()}


def normalize_costs(options: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a copy in which a dict that was passed as `cost` is `named_costs`."""
    normal = dict(options)
    if isinstance(normal.get("cost"), Mapping):
        if normal.get("named_costs") is not None:
            raise InvalidArgument("cost: must be a number if named_costs is also set", field="cost")
        normal["named_costs"] = normal.pop("cost")
    return normal
