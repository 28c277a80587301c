"""The error that a replay raises for a failed step."""

from __future__ import annotations

import dataclasses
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


@dataclasses.dataclass(frozen=True, slots=True)
class Card:
    expires: date
    limit: Decimal
    owner: str | None = None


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
        (KeyError(("a", 1)), ""),
        (ValueError("x" * 20_000, {"password": "too short", 1: {b"\xff"}}), ""),
        (subprocess.CalledProcessError(3, ["ship"], b"out"), "returncode cmd stdout"),
        (error_of(json.loads, "[1,"), "pos msg"),
        (error_of(b"\xff".decode), "start object reason"),
        (Declined(detail=[Card(date(2027, 1, 31), Decimal("1.50")), http.HTTPStatus.GONE]), "detail"),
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


def test_a_response_is_restored_without_credentials() -> None:
    request = httpx.Request("GET", "http://shop.invalid/a", headers={"Authorization": "Bearer hunter2"})
    response = httpx.Response(429, request=request, json={"code": "slow"}, headers={"Retry-After": "7"})
    error = replayed(error_of(response.raise_for_status))
    assert (error.response.status_code, error.response.json()) == (429, {"code": "slow"})
    assert (error.response.headers["retry-after"], error.request.url.path) == ("7", "/a")
    assert error.request.headers["authorization"] == error.response.request.headers["authorization"] == "[redacted]"


def test_groups_causes_cycles_and_local_classes_are_restored() -> None:
    class Local(Exception):
        pass

    member = Declined(detail=None)
    member.detail, member.__cause__ = member, Local(7)
    cause = replayed(ExceptionGroup("both", [KeyError(), member])).subgroup(Declined).exceptions[0].__cause__
    assert (type(cause), cause.args) == (Local, (7,))


def test_a_validation_error_is_restored() -> None:
    error = error_of(pydantic.TypeAdapter(list[pydantic.PositiveInt]).validate_python, ["x", -1])
    assert replayed(error).errors() == error.errors()


def test_a_large_error_keeps_its_small_attributes() -> None:
    step = stored(Declined(detail={"rows": ["x" * 1_000] * 1_000, "code": 402}))
    error, problem = failures.restore(step)
    assert len(step.result.data) <= 256 << 10
    assert vars(error)["detail"]["code"] == 402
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
