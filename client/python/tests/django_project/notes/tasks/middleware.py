"""Only discovery imports this module."""

from collections.abc import Iterator
from contextlib import contextmanager

import penstock
from penstock.django import project


@project.use
@contextmanager
def reject_blocked(context: penstock.Context) -> Iterator[None]:
    if "blocked" in context.tags:
        raise penstock.Reject("blocked by middleware")
    yield
