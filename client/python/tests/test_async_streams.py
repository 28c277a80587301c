"""Async watches and streams wait on their event loop."""

from __future__ import annotations

import asyncio
import threading

import pytest

from penstock import AsyncClient, errors
from penstock.testing import TestBroker
from worker_support import PATIENCE

STREAMS = 50


@pytest.mark.parametrize("direct", [True, False])
def test_open_streams_have_no_thread_each(
    direct: bool, penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not direct:
        monkeypatch.setattr("penstock._rpc.transport.direct.supports", lambda channel: False)

    async def main() -> None:
        async with asyncio.timeout(PATIENCE), AsyncClient(penstock_broker.endpoint) as client:
            task = await client.enqueue("q", "t")
            before = threading.active_count()
            outputs = [asyncio.ensure_future(anext(client.stream(task))) for _ in range(STREAMS)]
            watches = [client.watch(task) for _ in range(STREAMS)]
            assert {info.state for info in await asyncio.gather(*map(anext, watches))} == {"available"}
            changes = asyncio.gather(*map(anext, watches))
            await client.get(task)
            assert (threading.active_count() - before < STREAMS // 2) == direct
            await client.cancel(task)
            assert {info.state for info in await changes} == {"cancelled"}
            assert {event.kind for event in await asyncio.gather(*outputs)} == {"end"}
            assert await anext(watches[0], None) is None
            with pytest.raises(errors.NotFound):
                await anext(client.watch_by_key("q", "unknown"))

    asyncio.run(main())


def test_closing_ends_the_pause_before_a_reconnect(refusing_endpoint: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        pausing = asyncio.Event()

        def pause(connection: object, usual: float) -> float:
            pausing.set()
            return 2 * PATIENCE

        monkeypatch.setattr("penstock._rpc.connection.Connection.pause", pause)
        async with asyncio.timeout(PATIENCE), AsyncClient(refusing_endpoint) as client:
            watch = client.watch("1")
            first = asyncio.ensure_future(anext(watch, None))
            await pausing.wait()
            await watch.close()
            assert await first is None

    asyncio.run(main())


def test_a_slow_token_function_does_not_block_the_loop(refusing_endpoint: str) -> None:
    release = threading.Event()

    def token() -> str:
        assert release.wait(PATIENCE)
        raise OSError("no token today")

    async def main() -> None:
        async with asyncio.timeout(PATIENCE), AsyncClient(refusing_endpoint, token=token) as client:
            watches = client.watch("1"), client.watch("1")
            closed, failed = (asyncio.ensure_future(anext(watch, None)) for watch in watches)
            await asyncio.sleep(0)
            await watches[0].close()
            assert await closed is None
            release.set()
            with pytest.raises(errors.Unauthenticated, match="no token today"):
                await failed

    asyncio.run(main())


def test_a_waiting_watch_survives_a_restart_of_the_broker(penstock_broker: TestBroker) -> None:
    async def main() -> None:
        async with asyncio.timeout(PATIENCE), AsyncClient(penstock_broker.endpoint) as client:
            task = await client.enqueue("q", "t")
            watch = client.watch(task)
            await anext(watch)

            async def states() -> list[str]:
                return [info.state async for info in watch]

            seen = asyncio.create_task(states())
            await asyncio.to_thread(penstock_broker.stop)
            await asyncio.to_thread(penstock_broker.start)
            await client.cancel(task)
            assert (await seen)[-1] == "cancelled"

    asyncio.run(main())
