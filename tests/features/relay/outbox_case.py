"""One database server per test class, with a new outbox for each test."""

from contextlib import ExitStack
from typing import Any

from databases import Sqlite
from relay_case import RelayCase, payload_of


def numbers(count: int) -> list[bytes]:
    return [b"%d" % number for number in range(count)]


class OutboxCase(RelayCase):
    DATABASE: Any = Sqlite
    db: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.db = cls.DATABASE(cls.enterClassContext(ExitStack()))

    def setUp(self) -> None:
        self.db.drop()
        self.db.create()

    def payloads(self, count: int, queue: str = "q") -> list[bytes]:
        return [payload_of(spec) for spec in self.consume(count, queue)]

    def assert_relayed(self, *payloads: bytes, queue: str = "q") -> None:
        """The outbox drains, and the queue receives exactly these tasks in order."""
        self.assertEqual(self.payloads(len(payloads), queue), list(payloads))
        self.db.await_pending()
        self.assert_empty(queue)
