"""The error that a replay raises for a failed step."""

from __future__ import annotations

import email.message
import http
import io
import json
import subprocess
import sys
import urllib.error
from collections.abc import Callable
from datetime import date
from decimal import Decimal
from typing import Any

import httpx
import pydantic
import pytest

import penstock
from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows import failures


class Declined(ConnectionError):
    def __init__(self, *, detail: object) -> None:
        super().__init__("declined")
        self.detail = detail


def stored(error: Exception) -> pb.Step:
    run = failures.failure(error, 1 << 20)
    return pb.Step(kind=pb.STEP_KIND_RUN, error=run.error, result=run.result)


def replayed(error: Exception) -> Any:
    restored, problem = failures.restore(stored(error))
    assert problem == ""
    assert isinstance(restored, type(error))
    assert str(restored) == str(error)
    return restored


def error_of(function: Callable[..., object], *args: Any) -> Any:
    try:
        function(*args)
    except Exception as error:
        return error
    raise AssertionError("no error")


@pytest.mark.parametrize(
    ("error", "attributes"),
    [
        (FileNotFoundError(2, "missing", "a.txt"), "errno strerror filename"),
        (KeyError("a"), ""),
        (ValueError("x" * 20_000, b"\xff", date(2027, 1, 31), Decimal("1.50")), ""),
        (subprocess.CalledProcessError(3, "ship", b"out"), "returncode stdout"),
        (error_of(json.loads, "[1,"), "pos msg"),
        (error_of(b"\xff".decode), "start object reason"),
        (Declined(detail=http.HTTPStatus.GONE), "detail"),
        (urllib.error.HTTPError("/a", 404, "gone", email.message.Message(), io.BytesIO()), "code reason"),
        (penstock.Retry("later", delay=3), "delay"),
        (penstock.errors.Unavailable("down", retry_after=2), "retry_after"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_the_class_and_attributes_are_restored(error: Exception, attributes: str) -> None:
    restored = replayed(error)
    assert type(restored) is type(error)
    for name in ["args", *attributes.split()]:
        assert repr(getattr(restored, name)) == repr(getattr(error, name))


def test_a_response_keeps_only_its_status_and_body() -> None:
    request = httpx.Request("POST", "http://shop.invalid/a", headers={"X-Shop": "hunter2"}, content="key=hunter2")
    response = httpx.Response(429, request=request, json={"code": "slow"}, headers={"X-Session": "hunter2"})
    original = error_of(response.raise_for_status)
    error = replayed(original)
    assert (error.response.status_code, error.response.json()) == (429, {"code": "slow"})
    fields = json.loads(stored(original).result.data)["python"]["fields"]
    assert [name for name, _ in fields] == ["response"]
    assert not hasattr(error.response, "headers")


def test_other_objects_are_not_stored() -> None:
    error = Declined(detail={"key": "hunter2"})
    metadata = {"HTTPStatusCode": 400, "HTTPHeaders": {"x-token": "hunter2"}}
    vars(error).update(code=7, response={"Error": {"Code": "Throttled"}, "ResponseMetadata": metadata})
    error.__cause__ = urllib.error.HTTPError("/?key=hunter2", 403, "no", email.message.Message(), io.BytesIO())
    assert b"hunter2" not in stored(error).result.data
    response = {"Error": {"Code": "Throttled"}, "ResponseMetadata": {"HTTPStatusCode": 400}}
    assert vars(replayed(error)) == {"code": 7, "response": response}


def test_objects_in_an_error_of_the_previous_release_are_restored() -> None:
    card = {
        "kind": "object",
        "classes": ["types:SimpleNamespace"],
        "fields": [["limit", {"kind": "set", "value": [1]}]],
    }
    error = {"kind": "error", "classes": ["ValueError"], "text": "no", "args": ["no"], "fields": [["card", card]]}
    step = pb.Step(result={"data": json.dumps({"python": error}).encode()})
    assert vars(failures.restore(step)[0])["card"].limit == {1}


def test_groups_causes_cycles_and_local_classes_are_restored() -> None:
    class Local(Exception):
        pass

    member = Declined(detail=None)
    member.detail, member.__cause__ = member, Local(7)
    cause = replayed(ExceptionGroup("both", [KeyError(), member])).subgroup(Declined).exceptions[0].__cause__
    assert (type(cause), cause.args) == (Local, (7,))


def test_a_validation_error_is_restored() -> None:
    error = error_of(pydantic.TypeAdapter(list[pydantic.PositiveInt]).validate_python, ["x", -1])
    restored: Any = failures.restore(stored(error))[0]
    assert restored.errors(include_input=False) == error.errors(include_input=False)


def test_a_large_error_keeps_its_small_attributes() -> None:
    large = Declined(detail="x" * 1_000_000)
    vars(large)["code"] = 402
    step = stored(large)
    error, problem = failures.restore(step)
    assert len(step.result.data) <= 256 << 10
    assert vars(error)["code"] == 402
    assert "too large" in problem


def test_an_unavailable_class_keeps_its_bases_and_is_not_imported() -> None:
    step = stored(Declined(detail=402))
    step.result.data = step.result.data.replace(__name__.encode(), b"this")
    error, problem = failures.restore(step)
    assert isinstance(error, ConnectionError)
    assert isinstance(error, penstock.StepFailed)
    assert (type(error).__name__, vars(error)) == ("Declined", {"detail": 402})
    assert "this:Declined" in problem
    assert "this" not in sys.modules


def test_a_failure_without_state_has_its_class_and_message() -> None:
    error, _ = failures.restore(pb.Step(error={"type": "subprocess:CalledProcessError", "message": "no courier"}))
    assert isinstance(error, subprocess.CalledProcessError)
    assert str(error) == "no courier"


def test_the_body_of_a_urllib_error_can_be_read_in_every_run() -> None:
    error = urllib.error.HTTPError("/a", 409, "conflict", email.message.Message(), io.BytesIO(b'{"code": 7}'))
    assert json.load(replayed(error)) == json.load(error) == {"code": 7}


def test_the_first_run_reads_all_of_a_urllib_body_that_is_too_large_to_store() -> None:
    body = b"x" * 300_000
    error = urllib.error.HTTPError("/a", 409, "conflict", email.message.Message(), io.BytesIO(body))
    assert json.loads(failures.failure(error, 1 << 20).result.data)["truncated"]
    assert error.read() == body
