"""Files and many tasks in Django's transactions."""

import io

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile, TemporaryUploadedFile
from django.db import connection
from django.db.transaction import atomic, set_rollback

from penstock import NewTask, default_client, enqueue_all_in, errors
from penstock.django import enqueue_on_commit
from penstock.testing import TestQueue

pytestmark = pytest.mark.django_db(databases="__all__")


def test_an_uploaded_file_is_read_from_its_start(penstock_queue: TestQueue) -> None:
    with TemporaryUploadedFile("b", "text/plain", 4, None) as on_disk:
        on_disk.write(b"disk")
        in_memory = SimpleUploadedFile("a", b"memory")
        in_memory.read()
        task = default_client().enqueue("q", "t", files={"a": in_memory, "b": on_disk})
    assert [task.open_file(name).read() for name in "ab"] == [b"memory", b"disk"]


def test_a_source_may_be_closed_before_the_commit(penstock_queue: TestQueue, monkeypatch: pytest.MonkeyPatch) -> None:
    seen = []
    monkeypatch.setattr("penstock._outgoing._middleware", [lambda task: seen.append(task.type) or task])
    with atomic():
        with io.BytesIO(b"data") as source:
            enqueue_on_commit(NewTask("q", "committed", files={"a": source}))
        with atomic():
            enqueue_on_commit(NewTask("q", "rolled-back", files={"a": b""}))
            set_rollback(True)
        assert penstock_queue.tasks == []
    (task,) = penstock_queue.tasks
    assert default_client().open_file(task.id, "a").read() == b"data"
    assert seen == ["committed", "rolled-back"]


def test_many_tasks_wait_for_the_commit(penstock_queue: TestQueue) -> None:
    with atomic():
        with pytest.raises(errors.PartialEnqueue, match="inside transaction.atomic.*enqueue_all_in"):
            default_client().enqueue_all([NewTask("q", "t")])
        uids = enqueue_all_in(connection, [NewTask("q", "first"), NewTask("q", "second", files={"a": b"data"})])
        assert penstock_queue.tasks == []
    assert [default_client().get(uid).type for uid in uids] == ["first", "second"]
    assert default_client().open_file(uids[1], "a").read() == b"data"
