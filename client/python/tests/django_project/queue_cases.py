"""Handlers that a `TestQueue` runs see the uncommitted rows of the test."""

import pytest
from django.test import TestCase

from notes.models import Note
from notes.tasks.native import read, read_async, write
from penstock.errors import TaskDead
from penstock.testing import TestQueue


@pytest.mark.django_db
def test_all_kinds_of_handlers_share_the_transaction(penstock_queue: TestQueue) -> None:
    Note.objects.create(text="a")
    read_async.enqueue()
    write.enqueue("b")
    write.enqueue("c", fail=True)
    penstock_queue.run_until_idle(raise_dead=False)
    assert [task.value() for task in penstock_queue.tasks if task.type != "write"] == [["a"], ["a", "b"]]


def test_project_middleware_applies() -> None:
    with TestQueue(inline=True), pytest.raises(TaskDead, match="blocked by middleware"):
        read.options(tags=["blocked"]).enqueue()


class InlineTest(TestCase):
    def setUp(self) -> None:
        self.queue = self.enterContext(TestQueue(inline=True))

    def test_a_task_runs_when_the_applications_block_ends(self) -> None:
        write("a")
        assert [task.value() for task in self.queue.tasks] == [["a"]]

    async def test_async(self) -> None:
        await Note.objects.acreate(text="a")
        await read.aenqueue()
        await read_async.aenqueue()
        assert [task.value() for task in self.queue.tasks] == [["a"], ["a"]]

    async def test_a_blocking_call_on_the_loop_names_the_remedy(self) -> None:
        with pytest.raises(RuntimeError, match="aenqueue"):
            read.enqueue()
