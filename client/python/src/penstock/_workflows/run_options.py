"""The retries, the timeout and the cost of one `run` step."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal, NamedTuple, TypedDict

from penstock._costs import checked_costs
from penstock._options import fill_spec, without_timeout
from penstock._proto import task_pb2
from penstock._times import Seconds, to_seconds
from penstock.errors import InvalidArgument

_DAY = 86_400
_DAYS_MAX = {"initial_backoff": 30, "max_backoff": 365, "timeout": 365}


class RunOptions(TypedDict, total=False):
    """The retry options have the same meanings as for a task."""

    max_attempts: int | None
    backoff: Literal["exponential", "linear", "fixed"] | None
    initial_backoff: Seconds | None
    backoff_multiplier: float | None
    max_backoff: Seconds | None
    backoff_jitter: float | None
    timeout: Seconds | None
    """The longest time for one attempt, which then fails with `TimeoutError`."""
    cost: Mapping[str, int] | None
    """The amounts that each attempt takes from the task's throttles before it starts, as in `{"tokens": 800}`."""


class RunPolicy(NamedTuple):
    retries: task_pb2.RetryPolicy | None = None
    timeout: float | None = None
    costs: Mapping[str, int] | None = None

    @property
    def is_single(self) -> bool:
        return self.retries is not None and self.retries.max_attempts == 1


def parse(options: Mapping[str, Any]) -> RunPolicy:
    """Checks all that the broker does, since it sees the policy only after the function has failed."""
    if not options:
        return RunPolicy()
    seconds = {name: to_seconds(options[name], name) for name in _DAYS_MAX if options.get(name) is not None}
    for name, value in seconds.items():
        if not 0.001 <= value <= _DAYS_MAX[name] * _DAY:
            raise InvalidArgument(f"{name}: must be from 1 ms to {_DAYS_MAX[name]} days, got {value:g} s", field=name)
    if "max_backoff" in seconds and seconds["max_backoff"] < seconds.get("initial_backoff", 0):
        raise InvalidArgument("max_backoff: must be at least initial_backoff", field="max_backoff")
    if options.get("backoff_multiplier") is not None and options.get("backoff") not in (None, "exponential"):
        raise InvalidArgument("backoff_multiplier: requires exponential backoff", field="backoff_multiplier")
    spec = task_pb2.TaskSpec()
    fill_spec(spec, without_timeout({name: value for name, value in options.items() if name != "cost"}))
    costs = None if options.get("cost") is None else checked_costs(options["cost"], "cost")
    return RunPolicy(spec.retry_policy if spec.HasField("retry_policy") else None, seconds.get("timeout"), costs)
