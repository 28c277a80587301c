import os

from django.db import transaction

import penstock
from notes.models import Note
from penstock.django import enqueue_on_commit

tasks = penstock.Handlers("notes")
VERSION = 1


@tasks.task("read")
def read() -> list[str]:
    return sorted(note.text for note in Note.objects.all())


@tasks.task("read_async")
async def read_async() -> list[str]:
    return sorted([note.text async for note in Note.objects.all()])


@tasks.task("write", processes=True)
@transaction.atomic
def write(text: str, fail: bool = False) -> int:
    Note.objects.create(text=text)
    enqueue_on_commit(read.options(tags=[text]).with_args())
    if fail:
        raise penstock.Reject("rolled back")
    return os.getpid()


@tasks.task("version")
def version(wanted: int) -> int:
    if wanted != VERSION:
        raise penstock.Snooze(0.1)
    return VERSION
