"""What is specific to Python in the result cache. The shared cases test the protocol."""

from __future__ import annotations

import asyncio
import datetime
import functools
from collections import OrderedDict
from dataclasses import dataclass
from typing import Annotated, Any

import pydantic
import pytest
from google.protobuf.struct_pb2 import Struct

import penstock
from penstock import Fetched, NewTask, errors
from penstock._proto import task_pb2 as task_pb
from penstock._proto import task_service_pb2 as pb
from penstock.testing import FakeContext, TestBroker, TestQueue

reports = penstock.Handlers("reports")
MAY = datetime.date(2030, 5, 1)
UNSET = object()


@reports.task("cache.first_day", cache={"ttl": 3600})
def first_day(year: int, month: int) -> datetime.date:
    return datetime.date(year, month, 1)


class Script:
    """Takes the broker's place, with one prepared response per call."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *responses: Any) -> None:
        self.responses = list(responses)
        self.requests: list[bytes] = []
        monkeypatch.setattr("penstock._rpc.intercept.current", self)

    def call(self, path: str, request: bytes) -> Any:
        self.requests.append(request)
        response = self.responses.pop(0)
        if isinstance(response, Exception):
            raise response
        return response.SerializeToString()

    def enqueue(self, specs: object) -> list[Any]:
        return [self.responses.pop(0).result]

    async def aenqueue(self, specs: object) -> list[Any]:
        return self.enqueue(specs)

    async def before_wait(self, task_id: str) -> None: ...


def enqueued(lookup: pb.CacheLookup | None) -> pb.EnqueueResponse:
    return pb.EnqueueResponse(result=pb.EnqueueResult(task_id="new", cache=lookup))


OLD = pb.CachedResult(task_id="old", result_included=True, result=b'"2030-05-01"')
MISS = enqueued(pb.CacheLookup(status=pb.CACHE_STATUS_MISS, key="k", fallback_max_age={"seconds": 9}))
FAILING = pb.WaitTaskResponse(
    task=task_pb.Task(state=task_pb.TASK_STATE_RETRYABLE, attempts=[{"outcome": task_pb.ATTEMPT_OUTCOME_FAILED}])
)
COMPLETED = pb.WaitTaskResponse(finished=True, task=task_pb.Task(state=task_pb.TASK_STATE_COMPLETED, result=OLD.result))


def test_the_order_of_keyword_arguments_does_not_change_the_key() -> None:
    """After codeinthehole/django-cacheback#77."""
    assert first_day.with_args(month=5, year=2030).write() == first_day.with_args(2030, 5).write()


@dataclass
class Query:
    filters: list[dict[str, int]]
    ids: set[int]
    columns: OrderedDict[str, datetime.date]


@reports.task("cache.search", cache={"ttl": 3600})
def search(query: Query, extra: tuple[set[int | str], OrderedDict[str, int]]) -> None: ...


@pytest.mark.parametrize(("keys", "ids"), [("ab", [0, 8]), ("ba", [8, 0])])  # 0 and 8 collide in a set's hash table
def test_nested_dicts_and_sets_are_sorted_unless_they_are_ordered(keys: str, ids: list[int]) -> None:
    query = Query([dict.fromkeys(keys, 1)], set(ids), OrderedDict(z=MAY, y=MAY))
    extra: Any = ({*ids, "x"}, OrderedDict(z=1, y=1))
    untyped = NewTask("reports", "cache.search", {"query": query, "extra": extra}, cache={"ttl": 1})
    for written in search.with_args(query, extra).write(), untyped.write():
        assert task_pb.TaskSpec.FromString(written).payload == (
            b'{"extra":[["x",0,8],{"z":1,"y":1}],'
            b'"query":{"columns":{"z":"2030-05-01","y":"2030-05-01"},"filters":[{"a":1,"b":1}],"ids":[0,8]}}'
        )


class Filter(pydantic.BaseModel):
    ids: set[int] = pydantic.Field(alias="IDs")
    groups: dict[int, list[frozenset[int]]]
    order: list[int]


def cached_payload(payload: Any) -> bytes:
    return task_pb.TaskSpec.FromString(NewTask("reports", "t", payload, cache={"ttl": 1}).write()).payload


@pytest.mark.parametrize("ids", [[0, 8], [8, 0]])
def test_sets_in_models_are_sorted(ids: list[int]) -> None:
    model = Filter(IDs=set(ids), groups={1: [frozenset(ids)]}, order=[2, 1])
    assert cached_payload(model) == b'{"IDs":[0,8],"groups":{"1":[[0,8]]},"order":[2,1]}'


@pytest.mark.parametrize("ids", [[0, 8], [8, 0]])
def test_sets_of_sets_are_sorted(ids: list[int]) -> None:
    assert cached_payload({frozenset(ids), frozenset([4])}) == b"[[0,8],[4]]"


def test_a_serializer_keeps_the_order_that_it_needs() -> None:
    class Counted(pydantic.BaseModel):
        ids: Annotated[
            set[int],
            pydantic.PlainSerializer(lambda ids: [len(ids), *ids]),
            pydantic.BeforeValidator(lambda ids: ids[1:] if isinstance(ids, list) else ids),
        ]

    assert cached_payload(Counted(ids={0})) == b'{"ids":[1,0]}'


def test_the_order_of_a_protobuf_map_does_not_change_the_key() -> None:
    forward, backward = Struct(), Struct()
    forward.update({str(key): 1 for key in range(100)})
    backward.update({str(key): 1 for key in reversed(range(100))})
    assert cached_payload(forward) == cached_payload(backward)


@reports.task("cache.table", cache={"ttl": 3600})
def table(order: OrderedDict[str, int] | str) -> None: ...


def test_the_order_of_an_ordered_dict_selects_the_key(penstock_broker: TestBroker) -> None:
    forward, backward = OrderedDict(a=1, b=1), OrderedDict(b=1, a=1)
    assert table.enqueue(forward) != table.enqueue(backward)
    assert table.invalidate(backward)
    assert table.invalidate(forward)


def test_a_broker_caches_and_invalidates_by_arguments(penstock_broker: TestBroker) -> None:
    """After atmb4u/cashier#7, where calls with different keyword arguments shared a result."""
    with penstock.Worker(reports):
        may, june = (first_day.enqueue(year=2030, month=month) for month in (5, 6))
        assert (may.wait(), june.wait().month) == (MAY, 6)
    assert penstock_broker.client().fetch(first_day.with_args(2030, 5)) == Fetched(MAY, may, False)
    assert first_day.invalidate(month=5, year=2030)
    lookups = [first_day.enqueue(2030, month).cache for month in (5, 6)]
    assert [lookup and lookup.status for lookup in lookups] == ["miss", "hit"]


@pytest.mark.parametrize(
    ("responses", "task_id", "stale"),
    [
        pytest.param([enqueued(pb.CacheLookup(status=pb.CACHE_STATUS_HIT, cached=OLD))], "old", False, id="inline"),
        pytest.param(
            [enqueued(pb.CacheLookup(status=pb.CACHE_STATUS_STALE, cached={"task_id": "old"})), COMPLETED],
            "old",
            True,
            id="large",
        ),
        pytest.param([MISS, COMPLETED], "new", False, id="refreshed"),
        pytest.param([MISS, FAILING, pb.GetCachedResultResponse(cached=OLD)], "old", True, id="fallback"),
        pytest.param([MISS, FAILING, errors.NotFound(""), FAILING, COMPLETED], "new", False, id="invalidated"),
    ],
)
def test_every_way_to_wait_returns_the_typed_result(
    responses: list[Any], task_id: str, stale: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = Script(monkeypatch, *responses * 4)
    client, task = penstock.Client(), first_day.with_args(2030, 5)
    assert client.fetch(task) == asyncio.run(client.as_async().fetch(task)) == Fetched(MAY, task_id, stale)
    assert client.submit(task).result().wait() == MAY
    assert asyncio.run(asyncio.run(first_day.aenqueue(2030, 5)).wait()) == MAY
    assert script.responses == []


def test_invalidation_and_fallback_follow_the_middleware(monkeypatch: pytest.MonkeyPatch) -> None:
    def route(task: NewTask) -> NewTask:
        task.queue = task.options["group"] = "acme"
        return task

    monkeypatch.setattr("penstock._producer.outgoing._middleware", [route])
    script = Script(monkeypatch, pb.InvalidateCacheResponse(), MISS, FAILING, pb.GetCachedResultResponse(cached=OLD))
    first_day.options(cache=None).invalidate(2030, 5)
    first_day.enqueue(2030, 5).wait()
    request = pb.InvalidateCacheRequest.FromString(script.requests[0])
    assert (request.queue, request.task.group, request.task.payload) == ("acme", "acme", b'{"month":5,"year":2030}')
    assert pb.WaitTaskRequest.FromString(script.requests[1]).until_failure
    fallback = pb.GetCachedResultRequest.FromString(script.requests[2])
    assert (fallback.queue, fallback.key, fallback.max_age.seconds) == ("acme", "k", 9)


@pytest.mark.parametrize(
    ("breaker", "message"),
    [
        (True, "circuit_breaker: must be a dict of settings, not True; pass {} for the defaults"),
        ({"error_types": [ConnectionError]}, "circuit_breaker.error_types: must be a list of str, but contains <class"),
    ],
)
def test_breaker_settings_of_a_wrong_type_name_the_remedy(breaker: Any, message: str) -> None:
    with penstock.Client() as client, pytest.raises(errors.InvalidArgument) as raised:
        client.throttles.upsert("crm", circuit_breaker=breaker)
    assert message in str(raised.value)


def test_a_test_queue_runs_every_call(penstock_queue: TestQueue) -> None:
    task = first_day.options(cache={"key": "may"}).with_args(2030, 5)
    assert penstock.Client().fetch(task).value == MAY
    lookup = penstock.Client().enqueue(task).cache
    assert lookup is not None
    assert (lookup.status, lookup.key, lookup.age) == ("miss", "may", None)
    assert not asyncio.run(first_day.ainvalidate(2030, 5))
    penstock_queue.assert_enqueued(first_day, count=2, cache={"ttl": 3600})


@pytest.mark.parametrize(
    ("policy", "field"),
    [
        (60, "cache"),
        ({}, "cache.ttl"),
        ({"ttl": 0}, "cache.ttl"),
        ({"ttl": 1, "stale_if_error": -1}, "cache.stale_if_error"),
    ],
)
def test_an_invalid_policy_fails_the_definition(policy: Any, field: str) -> None:
    def invalid() -> None: ...

    with pytest.raises(errors.InvalidArgument) as raised:
        penstock.Handlers("q").task("cache.invalid", cache=policy)(invalid)
    assert raised.value.field == field


def test_a_missing_key_does_not_invalidate_the_whole_queue() -> None:
    with pytest.raises(errors.InvalidArgument, match="all=True"):
        penstock.Client().invalidate_cache("reports", key=None)


def test_a_follow_up_task_must_turn_the_cache_off() -> None:
    with pytest.raises(errors.InvalidArgument, match="cache=None"):
        FakeContext().enqueue(first_day.with_args(2030, 5))
    FakeContext().enqueue(first_day.with_args(2030, 5), cache=None)


@reports.task("cache.sales", cache={"ttl": 3600})
def sales(region: str = "emea", since: datetime.date = MAY, unset: Any = UNSET, top: float = float("inf")) -> None: ...


SPELLINGS: list[dict[str, Any]] = [{}, {"region": "emea"}, {"since": MAY}, {"region": "emea", "since": MAY}]


def test_omitted_and_explicit_defaults_have_one_key(penstock_broker: TestBroker) -> None:
    other = sales.enqueue("apac")
    for invalidated in SPELLINGS:
        assert [sales.enqueue(**each).duplicate for each in SPELLINGS] == [False, True, True, True]
        assert sales.invalidate(**invalidated)
    assert sales.enqueue("apac") == other
    assert asyncio.run(sales.ainvalidate("apac", MAY))
    assert not sales.enqueue("apac").duplicate


def test_defaults_are_filled_in_wherever_the_cache_is_set(penstock_broker: TestBroker, monkeypatch: Any) -> None:
    plain, client = sales.options(cache=None), penstock.default_client()
    assert plain.with_args().payload == {}
    assert client.enqueue(plain.with_args(), cache={"ttl": 60}) == sales.enqueue("emea")
    assert plain.invalidate()
    monkeypatch.setattr(
        "penstock._producer.outgoing._middleware",
        [lambda task: NewTask(task.queue, task.type, task.payload, cache={"ttl": 60})],
    )
    plain.enqueue()
    assert plain.invalidate()


def test_a_cached_call_keeps_defaults_that_json_or_a_decorator_would_change(penstock_queue: TestQueue) -> None:
    def with_session(function: Any) -> Any:
        @functools.wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            return function(*args, session="open", **kwargs)

        return call

    handlers = penstock.Handlers("q")
    task = handlers.task("cache.kept", cache={"ttl": 60})(with_session(lambda only=("a",), session=None: repr(only)))
    assert task.with_args(only=("a",)) == task.with_args()
    assert task.enqueue().wait() == "('a',)"
