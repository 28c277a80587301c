"""The outcomes that stop a workflow whose code cannot continue it."""

from __future__ import annotations

from penstock._outcome import Outcome

_ROLL_BACK = "roll back the code or fix it, and the workflow resumes"
_GUARD = "roll back the code or guard the change with step.patched, and keep queries and clocks inside steps"


def invalid_step(name: object, problem: str) -> Outcome:
    return Outcome(
        "reject",
        error_type="step",
        message=f"step {name!r:.300}: {problem}",
        surprise=True,
        stop="invalid_step",
        step=str(name),
    )


def mismatch(name: str, problem: str, remedy: str = _ROLL_BACK) -> Outcome:
    outcome = invalid_step(name, f"{problem}; {remedy}")
    outcome.stop = "mismatch"
    return outcome


def uncalled(name: str, instead: str, hint: str = "") -> Outcome:
    return mismatch(name, f"it is stored, but the replay {instead} without calling it", hint or _GUARD)


def is_programming_error(error: BaseException | None) -> bool:
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_programming_error, error.exceptions))
    return type(error) in (TypeError, AttributeError, KeyError, IndexError, NameError, UnboundLocalError)


def broken(name: str, outcome: Outcome) -> Outcome:
    stop = mismatch(name, f"the handler's code failed after it ({outcome.error_type}: {outcome.message})")
    stop.detail, stop.error = outcome.detail, outcome.error
    return stop


def lacks_attributes(name: str, attributes: list[str]) -> str:
    """A hint for `uncalled`."""
    return (
        f"a replay of the error of step {name!r} has no {', '.join(attributes):.300}, because only scalars are stored; if the "
        f"handler reads that, catch the error in the step's function and return what you need; otherwise {_GUARD}"
    )


def ended_early(name: str, outcome: Outcome, hint: str = "") -> Outcome:
    """Returns what to report if a handler has ended without calling this stored step."""
    if outcome.kind == "done":
        return uncalled(name, "returned", hint)
    if outcome.stop or outcome.kind not in ("retry", "reject") or outcome.delay is not None:
        return outcome
    stop = uncalled(name, "failed", hint)
    stop.message += f" ({outcome.error_type}: {outcome.message})"
    stop.detail, stop.error = outcome.detail, outcome.error
    return stop
