"""Files and many tasks in Django's transactions."""

import io

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile, TemporaryUploadedFile
from django.db import connection
from django.db.transaction import atomic, set_rollback
from django.utils.datastructures import MultiValueDict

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
    assert [task.open_file(name, input=True).read() for name in "ab"] == [b"memory", b"disk"]


def test_a_form_field_with_several_files_is_refused(penstock_queue: TestQueue) -> None:
    files = MultiValueDict({"photo": [SimpleUploadedFile("a", b"first")]})
    assert default_client().enqueue("q", "t", files=files).open_file("photo", input=True).read() == b"first"
    files.appendlist("photo", SimpleUploadedFile("b", b"second"))
    with pytest.raises(errors.InvalidArgument, match="'photo'.*several files"):
        default_client().enqueue("q", "t", files=files)


def test_a_source_may_be_closed_before_the_commit(penstock_queue: TestQueue, monkeypatch: pytest.MonkeyPatch) -> None:
    seen = []
    monkeypatch.setattr("penstock._producer.outgoing._middleware", [lambda task: seen.append(task.type) or task])
    with atomic():
        with io.BytesIO(b"data") as source:
            enqueue_on_commit(NewTask("q", "committed", files={"a": source}))
        with atomic():
            enqueue_on_commit(NewTask("q", "rolled-back", files={"a": b""}))
            set_rollback(True)
        assert penstock_queue.tasks == []
    (task,) = penstock_queue.tasks
    assert default_client().open_file(task.id, "a", input=True).read() == b"data"
    assert seen == ["committed", "rolled-back"]


def test_many_tasks_wait_for_the_commit(penstock_queue: TestQueue) -> None:
    with atomic():
        with pytest.raises(errors.PartialEnqueue, match="inside transaction.atomic.*enqueue_all_in"):
            default_client().enqueue_all([NewTask("q", "t")])
        uids = enqueue_all_in(connection, [NewTask("q", "first"), NewTask("q", "second", files={"a": b"data"})])
        assert penstock_queue.tasks == []
    assert [default_client().get(uid).type for uid in uids] == ["first", "second"]
    assert default_client().open_file(uids[1], "a", input=True).read() == b"data"
