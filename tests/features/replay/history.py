"""What the outside world observed of one task."""

from dataclasses import dataclass, field


@dataclass(frozen=True)
class Effect:
    """One execution of a step's body or of a child."""

    step: str
    trace: str
    # The result or the error's message. It is different in each execution of the step.
    value: str
    # Empty unless the execution failed.
    label: str = ""
    after_crash: bool = False


@dataclass
class History:
    effects: list[Effect] = field(default_factory=list)
    # The values of the acknowledged signals, by name and in order.
    signals: dict[str, list[str]] = field(default_factory=dict)
    # The name of each signal that was unread at the end.
    unread: list[str] = field(default_factory=list)
    # The number of attempts that an `interrupt` node failed.
    retries: int = 0
    crashed: bool = False
    drained: bool = False
    cancel_requested: bool = False
    # Violations that need no search, such as a run on the wrong release.
    faults: list[str] = field(default_factory=list)
    # "completed", "cancelled", "stopped", or the reason why the task is dead. Empty if it did not end.
    ending: str = ""
    # The task's result, or the message of its last error or its stop.
    output: str = ""
