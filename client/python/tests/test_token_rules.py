"""Token functions, and tokens without TLS. tests/languages/cases/defaults.yaml has the shared rules."""

from __future__ import annotations

import asyncio
import threading
from typing import Any

import pytest

from penstock import Client, Tls, Worker, errors
from penstock._route import Route, is_loopback
from penstock._token import Token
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


def test_concurrent_calls_share_one_invocation_until_its_value_is_old(monkeypatch: pytest.MonkeyPatch) -> None:
    now, release, values = [100.0], threading.Event(), iter("ab")
    monkeypatch.setattr("penstock._token.monotonic", lambda: now[0])
    token = Token(lambda: next(values) if release.wait(PATIENCE) else "")
    assert token.renewal() is token.renewal() is not None
    release.set()
    for moment, expected in ((100.0, "a"), (100.9, "a"), (101.1, "b")):
        now[0] = moment
        token.renew(200, lambda: False)
        assert token.metadata() == (("authorization", f"Bearer {expected}"),)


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
