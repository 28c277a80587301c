"""The wall-clock and CPU time of each phase of a run."""

from dataclasses import dataclass

PHASES = ("packages", "configure", "lint", "tidy", "compile product", "compile tests", "tests")


@dataclass(frozen=True, order=True)
class Span:
    start: float
    end: float
    cpu: float
    phase: str


def print_times(spans: list[Span], total: Span) -> None:
    print(f"\n{'Phase (min:s)':18}{'wall':>8}{'CPU':>8}")
    for phase in dict.fromkeys([*PHASES, *(span.phase for span in spans)]):
        if own := [span for span in spans if span.phase == phase]:
            _print_row(phase, own)
    _print_row(total.phase, [total])


def wall_seconds(spans: list[Span]) -> float:
    """The time during which at least one of the spans was open."""
    seconds, end = 0.0, float("-inf")
    for span in sorted(spans):
        seconds += max(0, span.end - max(span.start, end))
        end = max(end, span.end)
    return seconds


def _print_row(phase: str, spans: list[Span]) -> None:
    times = (wall_seconds(spans), sum(span.cpu for span in spans))
    print(f"{phase:18}" + "".join("{:5}:{:02}".format(*divmod(round(seconds), 60)) for seconds in times))
