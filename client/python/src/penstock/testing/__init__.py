"""Helpers for tests of code that uses Penstock. See docs/testing.md."""

from penstock.testing._broker import TestBroker
from penstock.testing._fake_context import FakeContext
from penstock.testing._queue import TestQueue

__all__ = ["FakeContext", "TestBroker", "TestQueue"]
