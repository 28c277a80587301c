"""Decides when a handler has finished reacting to an outcome."""

from __future__ import annotations

import sys
from collections.abc import Callable

from penstock._clock import monotonic
from penstock._workflows.survey import Survey

# How long a running branch holds up the others. The second limit applies once a branch has exceeded the first.
_PATIENCE = 2.0
_PATIENCE_WITH_SPINNER = 0.05
_INTERVAL_MAX = 0.02


class Quiescence:
    def __init__(self) -> None:
        self._patience = _PATIENCE
        self._waited = 0.0
        self._observed: float | None = None
        self._sample: object = None
        self._sampled = 0.0

    def reset(self) -> None:
        self._waited, self._observed, self._sample = 0.0, None, None

    def observe(self, take: Callable[[], Survey], *, thorough: bool) -> Survey | float:
        """Returns a survey if all branches are blocked, or else the seconds after which to ask again."""
        now, survey = monotonic(), take()
        # A pause of the whole process, as on an overloaded host, gave the branches no time either.
        self._waited += min(now - (self._observed or now), _INTERVAL_MAX)
        self._observed = now
        if not self._is_blocked(survey, take, thorough):
            if self._waited < self._patience:
                return min(0.0002 + self._waited / 2, _INTERVAL_MAX)
            self._patience = _PATIENCE_WITH_SPINNER
        self.reset()
        return survey

    def _is_blocked(self, survey: Survey, take: Callable[[], Survey], thorough: bool) -> bool:
        if survey.in_state("running"):
            return False
        threads = survey.thread_states()
        if kernel := survey.kernel_states(idle_workers=thorough):
            if (threads, kernel) != self._sample:
                self._sample, self._sampled = (threads, kernel), monotonic()
            # A thread that waits for the interpreter lock also sleeps, but wakes once per switch interval.
            if monotonic() - self._sampled < 2 * sys.getswitchinterval():
                return False
        return not threads or take().thread_states() == threads  # a survey of threads is not atomic
