"""Keeps a chord from counting one of its parts twice.

Celery counts every end of a part. After a second run, the chord would end early, or never.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from celery.exceptions import InvalidTaskError
from kombu.utils.functional import maybe_list

COUNTED_NOTE = "This task is part of a chord, which has counted its end. To run it again, send the whole chord again."
RERUN_HEADER = "penstock-rerun-of"


class CountedChordPart(InvalidTaskError):
    """Celery rejects an invalid message without telling the result backend."""

    def __init__(self) -> None:
        super().__init__(f"The task was not run. {COUNTED_NOTE}")


def counts_failure(request: Any, revoked: bool = False) -> bool:
    """A failure also ends the rest of the task's chain, whose last task may be the part. A revocation does not."""
    return is_part(request.message.payload, () if revoked else ("chain",))


def is_part(body: Any, successors: Iterable[str]) -> bool:
    """Whether a chord counts the task with this decoded body, or a task in its fields that `successors` names."""
    canvas = body[2] if isinstance(body, list | tuple) and len(body) == 3 else body  # protocol 2 or 1
    if not isinstance(canvas, Mapping):
        return False
    pending = [signature for name in successors for signature in maybe_list(canvas.get(name)) or ()]
    return bool(canvas.get("chord")) or _has_part(pending)


def _has_part(pending: list[Any]) -> bool:
    """Skips the headers of later chords, which have not begun to count."""
    while pending:
        if not isinstance(signature := pending.pop(), Mapping):
            continue
        options = signature.get("options") or {}
        if options.get("chord"):
            return True
        pending += maybe_list(options.get("link")) or ()  # protocol 1 makes chains of links
        if kind := signature.get("subtask_type"):
            pending += maybe_list((signature.get("kwargs") or {}).get("body" if kind == "chord" else "tasks")) or ()
    return False
