"""Both clients against a broker."""

from __future__ import annotations

import asyncio
import datetime
import inspect
import threading
from typing import Any

import pytest

import penstock
from penstock import AsyncClient, Client, NewTask, errors
from penstock.testing import TestBroker


def test_a_task_is_enqueued_as_it_was_asked_for(penstock_broker: TestBroker) -> None:
    with Client() as client:
        task = client.enqueue(
            "mail", "mail.welcome", {"to": "ada@example.org"}, delay=60, tags=["new"], headers={"lang": "de"}
        )
        found = client.get(task, include_payload=True)
        assert (found.id, found.state, found.payload) == (task, "scheduled", b'{"to":"ada@example.org"}')
        assert (found.tags, found.headers, found.content_type) == (["new"], {"lang": "de"}, "application/json")
        assert found.run_time is not None
        assert found.create_time is not None
        assert found.run_time - found.create_time == datetime.timedelta(minutes=1)


def test_many_callers_share_messages_and_each_gets_its_own_answer(penstock_broker: TestBroker) -> None:
    with Client() as client:
        found: list[tuple[str, str]] = []

        def enqueue(i: int) -> None:
            found.append((f"{i}", client.enqueue("mail", f"type{i}")))

        threads = [threading.Thread(target=enqueue, args=(i,)) for i in range(50)]
        for thread in threads:
            thread.start()
        futures = [client.submit("mail", "submitted", i) for i in range(500)]
        for thread in threads:
            thread.join()
        assert len({future.result() for future in futures}) == 500
        assert {client.get(task).type for _, task in found} == {f"type{i}" for i in range(50)}
        assert all(client.get(task).type == f"type{i}" for i, task in found)


def test_one_wrong_task_harms_no_other(penstock_broker: TestBroker) -> None:
    with Client() as client:
        futures = [client.submit("mail", "t", b"x" * (2_000_000 if i == 30 else 10)) for i in range(60)]
        failed = [future.exception() for future in futures if future.exception() is not None]
        assert len(failed) == 1
        assert isinstance(failed[0], errors.InvalidArgument)
        assert failed[0].field == "payload"
        assert str(failed[0]).startswith("payload: ")


def test_a_unique_key_is_taken_once(penstock_broker: TestBroker) -> None:
    with Client() as client:
        first = client.enqueue("mail", "t", unique_key="ada")
        second = client.enqueue("mail", "t", unique_key="ada")
        assert (first.duplicate, second.duplicate, second) == (False, True, first)


def test_all_or_none_of_many_are_stored(penstock_broker: TestBroker) -> None:
    with Client() as client:
        with pytest.raises(errors.InvalidArgument, match=r"tasks\[1\].priority: must be 0 to 9") as raised:
            client.enqueue_many([NewTask("mail", "t"), NewTask("mail", "t", priority=10)])
        assert raised.value.field == "tasks[1].priority"
        with pytest.raises(errors.InvalidArgument, match="must be at most 10,000"):
            client.enqueue_many([NewTask("mail", "t")] * 10_001)
        tasks = client.enqueue_many(NewTask("mail", "t", i) for i in range(3))
        assert sorted(task.id for task in client.list("mail")) == sorted(tasks)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"dealy": 3}, "a task has no option 'dealy'; did you mean 'delay'"),
        ({"run_time": datetime.datetime(2026, 1, 1)}, "run_time: must have a time zone"),
        ({"tags": "new"}, r"tags: must be a list, not one str: \['new'\]"),
        ({"backoff": "none"}, "backoff: must be one of exponential, linear, fixed, got 'none'"),
        ({"delay": "1h"}, "delay: must be seconds or a timedelta, got '1h'"),
    ],
)
def test_a_wrong_option_is_named_before_anything_is_sent(options: Any, message: str, refusing_endpoint: str) -> None:
    with Client(refusing_endpoint) as client, pytest.raises((errors.InvalidArgument, TypeError), match=message):
        client.enqueue("mail", "t", **options)


def test_a_client_waits_for_its_broker_or_fails_fast(penstock_broker: TestBroker) -> None:
    penstock_broker.stop()
    patient, hasty = penstock_broker.client(), penstock_broker.client(fail_fast=True)
    with pytest.raises(errors.Unavailable, match="broker at 127.0.0.1"):
        hasty.enqueue("mail", "t")
    with pytest.raises(errors.DeadlineExceeded, match="broker at 127.0.0.1"):
        patient.enqueue("mail", "t", timeout=0.2)
    waiting = patient.submit("mail", "t")
    penstock_broker.start()
    assert patient.get(waiting.result()).state == "available"


def test_results_and_ends_of_tasks_are_told(penstock_broker: TestBroker) -> None:
    with Client() as client:
        task = client.enqueue("mail", "t")
        with pytest.raises(errors.DeadlineExceeded, match="is still available after 0.05 s: no connected worker"):
            client.wait(task, timeout=0.05)
        later = client.enqueue("mail", "t", delay=3600)
        with pytest.raises(
            errors.DeadlineExceeded, match=f"is still scheduled after 0 s; see `penstock explain {later}`"
        ):
            client.wait(later, timeout=0)
        assert client.cancel(task, "a mistake")
        with pytest.raises(errors.TaskCancelled, match="was cancelled: a mistake"):
            task.wait()
        with pytest.raises(errors.FailedPrecondition):
            client.cancel(task)
        with pytest.raises(errors.NotFound):
            client.get("0000000000001")


def test_a_change_takes_away_what_is_none(penstock_broker: TestBroker) -> None:
    with Client() as client:
        task = client.enqueue("mail", "t", 1, tags=["a"], group="g", priority=3)
        changed = client.update(task, payload=2, tags=None, priority=7, revision=0)
        found = client.get(task, include_payload=True)
        assert (changed.revision, found.payload, found.tags, found.priority, found.group) == (1, b"2", [], 7, "g")
        with pytest.raises(errors.Aborted):
            client.update(task, priority=8, revision=0)


def test_a_client_that_was_closed_says_so(penstock_broker: TestBroker) -> None:
    client = Client()
    client.close()
    with pytest.raises(errors.Cancelled):
        client.enqueue("mail", "t")
    with pytest.raises(errors.Cancelled):
        client.get("0000000000001")


def test_closing_ends_calls_that_wait(penstock_broker: TestBroker) -> None:
    client = Client()
    task = client.enqueue("mail", "t")
    ended: list[BaseException] = []

    def wait() -> None:
        try:
            client.wait(task, 60)
        except errors.Error as error:
            ended.append(error)

    def watch() -> None:
        try:
            for _ in client.watch(task):
                watching.set()
        except errors.Error as error:
            ended.append(error)

    watching = threading.Event()
    threads = [threading.Thread(target=wait), threading.Thread(target=watch)]
    for thread in threads:
        thread.start()
    watching.wait()
    client.close()
    for thread in threads:
        thread.join()
    assert [type(error) for error in ended] == [errors.Cancelled, errors.Cancelled]


def test_thousands_of_waits_leave_room_for_other_calls(penstock_broker: TestBroker) -> None:
    async def main() -> None:
        async with AsyncClient() as client:
            tasks = await client.enqueue_many(NewTask("mail", "t") for _ in range(1_500))
            waits = [asyncio.create_task(client.wait_task(task)) for task in tasks]
            await asyncio.sleep(0)
            job = await client.bulk.start("cancel", "mail")
            assert (await client.bulk.wait(job.job_id)).changed == 1_500
            assert {task.state for task in await asyncio.gather(*waits)} == {"cancelled"}

    asyncio.run(main())


def test_many_watches_do_not_keep_each_other_waiting(penstock_broker: TestBroker) -> None:
    async def main() -> None:
        async with AsyncClient() as client:
            tasks = await client.enqueue_many(NewTask("mail", "t") for _ in range(40))
            watching = 0
            all_watch = asyncio.Event()

            async def watch(task: str) -> list[str]:
                nonlocal watching
                states: list[str] = []
                async for info in client.watch(task):
                    states.append(info.state)
                    if info.state == "available":
                        watching += 1
                        if watching == len(tasks):
                            all_watch.set()
                return states

            watches = [asyncio.create_task(watch(task)) for task in tasks]
            await all_watch.wait()
            await client.bulk.start("cancel", "mail")
            assert await asyncio.gather(*watches) == [["available", "cancelled"]] * 40

    asyncio.run(main())


def test_a_watch_that_is_closed_before_its_first_read_ends(penstock_broker: TestBroker) -> None:
    async def main() -> None:
        async with AsyncClient() as client:
            watch = client.watch(await client.enqueue("mail", "t"))
            await watch.close()
            for _ in range(100):
                assert await asyncio.wait_for(anext(watch, None), 20) is None

    asyncio.run(main())


def test_one_async_client_serves_several_loops(penstock_broker: TestBroker) -> None:
    client = AsyncClient()

    async def enqueue() -> str:
        return await client.enqueue("mail", "t", timeout=10)

    first = asyncio.run(enqueue())
    assert asyncio.run(enqueue()) != first
    asyncio.run(client.close())


def test_a_wait_on_a_loop_can_be_cancelled(penstock_broker: TestBroker) -> None:
    async def main() -> None:
        async with AsyncClient() as client:
            task = await client.enqueue("mail", "t")
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0.05):
                    await task.wait(60)
            assert (await client.get(task)).state == "available"

    asyncio.run(main())


def test_queues_schedules_and_throttles_are_steered(penstock_broker: TestBroker) -> None:
    with Client() as client:
        queue = client.queues.create("mail", max_waiting=10, retry_policy={"max_attempts": 3, "initial_backoff": 2})
        assert queue.settings["max_waiting"] == 10
        assert queue.settings["retry_policy"]["max_attempts"] == 3
        client.queues.pause("mail", type="t")
        assert [pause.type for pause in client.queues.get("mail").pauses] == ["t"]
        schedule = client.schedules.create("nightly", NewTask("mail", "digest", {"n": 1}), cron="0 3 * * *")
        assert (len(schedule.next_times), schedule.times.cron) == (5, "0 3 * * *")
        made = client.schedules.run("nightly")
        assert client.get(made, include_payload=True).payload == b'{"n":1}'
        assert len(client.schedules.preview(3, interval=60)) == 3
        throttle = client.throttles.create("api", types=["t"], rate={"tasks": 10, "period": 1})
        assert (throttle.rate or {})["period"] == datetime.timedelta(seconds=1)
        changed = client.throttles.update("api", types=None, max_running=5, rate=None)
        assert (changed.types, changed.max_running, changed.rate) == ([], 5, None)
        with pytest.raises(errors.AlreadyExists):
            client.queues.create("mail")


def test_both_clients_have_the_same_calls() -> None:
    pairs: list[tuple[Any, Any]] = [(Client, AsyncClient)]
    client = Client()
    groups = ("queues", "schedules", "throttles", "bulk")
    pairs += [(type(getattr(client, name)), type(getattr(client.as_async(), name))) for name in groups]
    for threads, loops in pairs:
        calls = {name: each for name, each in vars(threads).items() if not name.startswith("_")}
        for name in calls.keys() - {"submit", "as_async", *groups}:
            assert hasattr(loops, name), f"{loops.__name__} has no {name}"
            theirs = inspect.signature(getattr(loops, name)).parameters
            assert list(inspect.signature(calls[name]).parameters) == list(theirs), name


def test_the_default_client_follows_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    client = penstock.default_client()
    for _ in range(2):
        with TestBroker() as broker:
            monkeypatch.setenv("PENSTOCK_ENDPOINT", broker.endpoint)
            task = client.enqueue("mail", "t")
            assert broker.client().get(task).state == "available"
