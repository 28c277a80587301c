"""The fixtures that pytest finds where the library is installed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from penstock.testing import TestBroker


@pytest.fixture
def penstock_broker(monkeypatch: pytest.MonkeyPatch) -> Iterator[TestBroker]:
    """A broker for this test, to which clients, tasks and workers without an endpoint connect."""
    from penstock.testing import TestBroker  # only where it is used

    with TestBroker() as broker:
        monkeypatch.setenv("PENSTOCK_ENDPOINT", broker.endpoint)
        yield broker
