"""Token functions, and tokens without TLS. tests/languages/cases/defaults.yaml has the shared rules."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import threading
import time
from typing import Any

import pytest

from penstock import Client, Tls, Worker, errors
from penstock._rpc.route import Route, is_loopback
from penstock._rpc.token import Token
from penstock._rpc.token_function import TokenFunction, _lifetime_of
from penstock.testing import TestBroker
from worker_support import PATIENCE

REMOTE = "broker.invalid:7420"


def test_only_addresses_of_this_machine_are_loopback() -> None:
    local = ["localhost:1", "127.9.9.9:1", "[::1]:1", "0.0.0.0:1", "[::]:1", "unix:/a", "dns:///localhost:1"]
    remote = ["127.example.org:1", "localhost.invalid:1", "ipv4:127.0.0.1:1,192.0.2.1:1", "dns://192.0.2.1/localhost:1"]
    assert [each for each in local + remote if is_loopback(each)] == local


def test_plaintext_beyond_loopback_must_be_chosen(monkeypatch: pytest.MonkeyPatch) -> None:
    """None of these connects."""
    with pytest.raises(errors.InvalidArgument, match="PENSTOCK_TLS=1.*PENSTOCK_TLS=0"):
        Client(REMOTE, token=lambda: "secret")
    with pytest.raises(errors.InvalidArgument, match="PENSTOCK_TLS=0"):
        Worker(endpoint=REMOTE, token="secret", client=Client())
    Client(REMOTE)
    Client(REMOTE, token="secret", tls=False)
    Client(REMOTE, token="secret", tls=Tls())
    monkeypatch.setenv("PENSTOCK_TLS", "0")
    Client(REMOTE, token="secret")


def test_a_remote_leader_is_reached_through_a_follower() -> None:
    route = Route(["localhost:7420"], loopback_only=True)
    for now in (0.0, 10.0):
        route.fail(route.turn, REMOTE, now)
        assert (route.turn.address, route.turn.forward) == ("localhost:7420", (("penstock-forward", "1"),))


def jwt(**claims: Any) -> str:
    return f"e30.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}.signature"


@pytest.fixture
def now(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    clock = [0.0]
    monkeypatch.setattr("penstock._rpc.token_function.monotonic", lambda: clock[0])
    monkeypatch.setattr("penstock._rpc.token_function.wall_time", lambda: clock[0])
    monkeypatch.setattr("penstock._rpc.token_function._timer.call_at", lambda moment, function: None)
    return clock


def test_a_jwt_is_shared_and_renewed_in_the_background(now: list[float], caplog: pytest.LogCaptureFixture) -> None:
    first, second, turn = jwt(exp=300), jwt(exp=600), threading.Semaphore(0)
    results: list[str | Exception] = [first, OSError("offline"), second]

    def fetch() -> str:
        assert turn.acquire(timeout=PATIENCE)
        if isinstance(result := results.pop(0), Exception):
            raise result
        return result

    function = TokenFunction(fetch)

    def finish() -> None:
        renewal = function._renewals[os.getpid()]
        turn.release()
        renewal.result(PATIENCE)

    assert function.renewal() is function.renewal() is not None
    finish()
    for now[0], is_due, token in ((149, False, first), (151, True, first), (200, False, first), (225, True, second)):
        assert function.renewal() is None
        assert bool(function._renewals) == is_due
        if is_due:
            finish()
        assert function.token == token
    assert caplog.messages == ["the token function failed: OSError: offline; retrying in the background"]


def test_the_lifetime_of_a_token(now: list[float]) -> None:
    now[0] = 1000.0
    assert [_lifetime_of(jwt(exp=1300, iat=900)), _lifetime_of(jwt(exp=2300, iat=2000))] == [300, 300]
    for unknown in ("pst_a", "a.b.c", "e30.W10.c", jwt(), jwt(exp="1300"), jwt(exp=999), jwt(exp=10**400)):
        assert _lifetime_of(unknown) == 60


def test_a_function_that_hangs_is_reported_and_called_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("penstock._rpc.token_function._INTERVAL", 0.0)
    monkeypatch.setattr("penstock._rpc.token_function._TIMEOUT", 0.01)
    entered, release = threading.Event(), threading.Event()

    def fetch() -> str:
        if not entered.is_set():
            entered.set()
            release.wait(PATIENCE)
        return "secret"

    token = Token(fetch)
    with pytest.raises(errors.Unauthenticated, match="did not return within"):
        token.renew(time.monotonic() + PATIENCE, lambda: False)
    assert entered.wait(PATIENCE)
    monkeypatch.setattr("penstock._rpc.token_function._TIMEOUT", PATIENCE)
    token.renew(time.monotonic() + PATIENCE, lambda: False)
    release.set()
    assert token.metadata() == (("authorization", "Bearer secret"),)


def test_a_worker_and_its_client_share_one_token(penstock_broker: TestBroker) -> None:
    invocations = 0

    def fetch() -> str:
        nonlocal invocations
        invocations += 1
        return jwt(exp=time.time() + 3600)

    worker = Worker(queues=["q"], token=fetch)
    task = worker.task("t")(lambda: "done")
    worker.start()
    try:
        assert Client().wait(task.enqueue(), timeout=PATIENCE) == "done"
    finally:
        worker.stop()
    assert invocations == 1


def test_a_slow_function_blocks_no_loop_and_no_call_beyond_its_deadline(penstock_broker: TestBroker) -> None:
    release = threading.Event()

    async def main(client: Client) -> None:
        with pytest.raises(errors.DeadlineExceeded, match="token function"):
            await client.as_async().call("AdminService.ListQueues", timeout=0.01)
        call = asyncio.create_task(client.as_async().call("AdminService.ListQueues", timeout=PATIENCE))
        await asyncio.sleep(0)
        release.set()
        await call

    with Client(token=lambda: "secret" if release.wait(PATIENCE) else "") as client:
        with pytest.raises(errors.DeadlineExceeded, match="token function"):
            client.enqueue("q", "t", timeout=0.01)
        asyncio.run(main(client))


@pytest.mark.parametrize("value", [None, "two words"])
def test_an_invalid_value_fails_calls_streams_and_workers_without_being_shown(value: Any) -> None:
    client, worker = Client(token=lambda: value), Worker(queues=["q"], token=lambda: value)
    worker.task("t")(lambda: None)
    for call in (lambda: asyncio.run(client.as_async().get("1")), lambda: next(client.watch("1")), worker.run):
        with pytest.raises(errors.Unauthenticated, match="the token function failed") as raised:
            call()
        assert "words" not in str(raised.value)
