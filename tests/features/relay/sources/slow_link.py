"""A TCP proxy on loopback that adds latency without limiting bandwidth."""

import asyncio
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress


async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay: float) -> None:
    chunks: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

    async def receive() -> None:
        with suppress(OSError):
            while data := await reader.read(1 << 20):
                chunks.put_nowait((time.monotonic() + delay, data))
        chunks.put_nowait((0, b""))

    async def send() -> None:
        with closing(writer), suppress(OSError):
            while (chunk := await chunks.get())[1]:
                await asyncio.sleep(chunk[0] - time.monotonic())
                writer.write(chunk[1])
                await writer.drain()

    await asyncio.gather(receive(), send())


@contextmanager
def slow_link(port: int, round_trip: float) -> Iterator[int]:
    """Yields a port that leads to `port`. `round_trip` is in seconds."""
    stopped = threading.Event()

    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError, asyncio.CancelledError):
            replies, requests = await asyncio.open_connection("127.0.0.1", port)
            await asyncio.gather(forward(reader, requests, round_trip / 2), forward(replies, writer, round_trip / 2))

    async def serve(listener: socket.socket) -> None:
        with closing(await asyncio.start_server(connect, sock=listener)):
            await asyncio.to_thread(stopped.wait)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        thread = threading.Thread(target=asyncio.run, args=[serve(listener)])
        thread.start()
        try:
            yield listener.getsockname()[1]
        finally:
            stopped.set()
            thread.join()
