"""An omitted argument and its explicit default have different cache keys, so an invalidation covers both."""

from __future__ import annotations

import copy
import itertools
from typing import Any

from penstock._cache.policy import sort_arguments
from penstock._codecs.untyped import dumps
from penstock._new_task import NewTask
from penstock._warnings import warn

_ARGUMENTS_MAX = 6  # each doubles the number of requests


def other_spellings(task: NewTask) -> list[dict[str, Any]]:
    """Returns the other payloads that call the function with the same values, most similar first."""
    given = task.payload
    if task._signature is None or not isinstance(given, dict):
        return []
    defaults = task._signature.encode_defaults()
    names = [name for name, value in defaults.items() if name not in given or _json(given[name]) == _json(value)]
    if len(names) > _ARGUMENTS_MAX:
        warn(
            "partial-invalidation",
            task.type,
            f"more than {_ARGUMENTS_MAX} arguments of {task.type} have their default values, so the invalidation can "
            "miss calls that omit other ones; set a cache key per call, or make the parameters required",
        )
    changes = (each for count in range(len(names)) for each in itertools.combinations(names, count + 1))
    values = defaults | given
    return [
        {name: copy.deepcopy(value) for name, value in values.items() if (name in given) != (name in changed)}
        for changed in itertools.islice(changes, 2**_ARGUMENTS_MAX - 1)
    ]


def _json(value: Any) -> bytes:
    return dumps(sort_arguments(value), "payload")
