"""A TCP proxy in front of a broker's ports, which can delay, hold and cut the traffic."""

import contextlib
import select
import socket
import threading
import time

# The brokers listen on 127.0.0.1, and advertise the same ports at this address.
HOST = "127.0.0.2"


class Proxy:
    def __init__(self, ports: list[int]) -> None:
        self.delay = 0.0
        self.flowing = threading.Event()
        self.flowing.set()
        self._ports = ports
        self._listeners: list[socket.socket] = []
        self._generation = 0

    def listen(self) -> None:
        if not self._listeners:
            self._listeners = [socket.create_server((HOST, port)) for port in self._ports]
            for listener, port in zip(self._listeners, self._ports, strict=True):
                threading.Thread(target=self._accept, args=(listener, port), daemon=True).start()

    def refuse(self) -> None:
        while self._listeners:
            self._listeners.pop().shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        """Each open connection loses its next data, and closes."""
        self._generation += 1

    def _accept(self, listener: socket.socket, port: int) -> None:
        with listener:
            while True:
                try:
                    client, _ = listener.accept()
                except OSError:
                    if listener in self._listeners:
                        raise
                    return
                threading.Thread(target=self._forward, args=(client, port), daemon=True).start()

    def _forward(self, client: socket.socket, port: int) -> None:
        generation = self._generation
        broken = contextlib.suppress(ConnectionError, TimeoutError)
        with client, broken, socket.create_connection(("127.0.0.1", port)) as broker:
            for end in (client, broker):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                for source in select.select([client, broker], [], [])[0]:
                    if self.delay:
                        time.sleep(self.delay)
                    self.flowing.wait()
                    if not (data := source.recv(65_536)) or generation != self._generation:
                        return
                    (broker if source is client else client).sendall(data)
