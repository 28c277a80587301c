"""`enqueue_in` follows Django's transactions, with the real table and with a `TestQueue`."""

import pytest
from django.db import connection, connections
from django.db.transaction import atomic, set_rollback

from penstock import NewTask, enqueue_in
from penstock.errors import FailedPrecondition
from penstock.testing import TestQueue

pytestmark = pytest.mark.django_db(databases="__all__")


def write() -> None:
    with atomic():
        enqueue_in(connection, NewTask("q", "committed"))
        with atomic(), connection.cursor() as cursor:
            enqueue_in(cursor, NewTask("q", "savepoint"))
            enqueue_in(connections["other"], NewTask("q", "other"))
            set_rollback(True)


def test_a_row_follows_the_savepoints_of_its_own_database() -> None:
    with connection.cursor() as default, connections["other"].cursor() as other:
        for cursor in (default, other):
            cursor.execute("CREATE TABLE penstock_outbox (uid, queue, type, payload, options)")
        write()
        assert default.execute("SELECT type FROM penstock_outbox").fetchall() == [("committed",)]
        assert other.execute("SELECT type FROM penstock_outbox").fetchall() == [("other",)]


def test_a_test_queue_receives_a_task_at_its_commit(penstock_queue: TestQueue) -> None:
    write()
    assert [task.type for task in penstock_queue.tasks] == ["other", "committed"]


@pytest.mark.django_db(transaction=True)
def test_a_row_outside_a_transaction_is_not_inserted() -> None:
    with connection.cursor() as cursor:
        cursor.execute("CREATE TEMPORARY TABLE alone (uid, queue, type, payload, options)")
        with atomic():
            enqueue_in(connection, NewTask("q", "inside"), table="alone")
        with pytest.raises(FailedPrecondition, match="no transaction is open"):
            enqueue_in(connection, NewTask("q", "outside"), table="alone")
        assert cursor.execute("SELECT type FROM alone").fetchall() == [("inside",)]
    with TestQueue(), pytest.raises(FailedPrecondition):
        enqueue_in(connection, NewTask("q", "outside"))
