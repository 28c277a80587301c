"""A network between a library and the broker. It can be cut, closed and held back, and can lose what is on its way."""

import contextlib
import select
import socket
import struct
import threading
import time

import hpack
from harness.ports import reserved_port

from kit.problem import LIMIT, BadCase, Problem

_PREFACE = 24  # bytes that a client of HTTP/2 begins with
_HEADER = 9  # bytes before each frame of HTTP/2: three of length, one of type
_DATA, _HEADERS, _CONTINUATION = 0, 1, 9
_END_HEADERS, _PRIORITY = 0x4, 0x20
_GET_PROTOCOL = (":path", "/penstock.v1.AdminService/GetProtocol")
_SILENCE_LIMIT = 30.0  # seconds within which a library must give up a silent connection


class Observer:
    """Sees what passes through a relay, before it goes on. Called from several threads."""

    def passes(self, connection: int, direction: str, data: bytes) -> None:
        """`direction` is requests or answers."""

    def ended(self, connection: int) -> None:
        """The connection is broken."""


class Frames:
    """Finds the messages of gRPC in one direction of a connection of HTTP/2, except those of GetProtocol."""

    def __init__(self, direction: str, protocol_streams: set[int]) -> None:
        """Both directions share `protocol_streams`, which the requests fill."""
        self._skip = _PREFACE if direction == "requests" else 0
        self._header = b""
        self._protocol_streams = protocol_streams
        self._decoder = hpack.Decoder() if direction == "requests" else None
        self._block = b""  # the request headers that are being read
        self._block_frame = b""  # the header of the current frame, if it has a part of them

    def find(self, data: bytes, wanted: int) -> tuple[int, int | None]:
        """How many messages begin in `data`, and where the one numbered `wanted` (from 1) does."""
        at, found = 0, 0
        place = None
        while at < len(data):
            if self._skip > 0:
                step = min(self._skip, len(data) - at)
                self._skip -= step
                if self._block_frame:
                    self._read_headers(data[at : at + step])
                at += step
                continue
            take = min(_HEADER - len(self._header), len(data) - at)
            self._header += data[at : at + take]
            at += take
            if len(self._header) < _HEADER:
                break
            length = int.from_bytes(self._header[:3], "big")
            if self._decoder is not None and self._header[3] in (_HEADERS, _CONTINUATION) and length > 0:
                self._block_frame = self._header
            if self._header[3] == _DATA and length > 0 and _stream_of(self._header) not in self._protocol_streams:
                found += 1
                if found == wanted:
                    place = max(at - _HEADER, 0)
            self._skip = length
            self._header = b""
        return found, place

    def _read_headers(self, data: bytes) -> None:
        self._block += data
        if self._skip > 0 or self._decoder is None:
            return
        frame, self._block_frame = self._block_frame, b""
        if frame[4] & _PRIORITY:
            self._block = self._block[5:]
        if frame[4] & _END_HEADERS:
            block, self._block = self._block, b""
            try:
                if _GET_PROTOCOL in self._decoder.decode(block):
                    self._protocol_streams.add(_stream_of(frame))
            except hpack.HPACKError:  # TLS or HTTP/1
                self._decoder = None


def _stream_of(header: bytes) -> int:
    return int.from_bytes(header[5:], "big")


class Relay:
    """One address that leads to the broker. Any thread may call it."""

    def __init__(self, target: str, observer: Observer | None = None) -> None:
        self._observer = observer or Observer()
        host, _, port = target.rpartition(":")
        self._target = (host, int(port))
        self._reservation = contextlib.ExitStack()
        self._port = self._reservation.enter_context(reserved_port())
        self._changed = threading.Condition()
        self._links: set[_Link] = set()
        self._held: set[str] = set()
        self._lose: dict[str, int] = {}  # of a direction: the how manieth message from now is lost
        self._closed = False
        self._connect_delay = 0.0
        self._silent_since = 0.0
        self._listener: socket.socket | None = None
        self.endpoint = f"127.0.0.1:{self._port}"
        self._accept()

    def do(self, what: str) -> None:
        """Does what cases ask for."""
        words = what.split()
        if what == "cut":
            self._cut()
        elif what == "reconnect":
            self._reconnect()
        elif what == "refuse":
            self._refuse()
            self._cut()
        elif what == "accept":
            self._accept()
        elif what in ("hold answers", "hold requests"):
            with self._changed:
                self._held.add(words[1])
        elif what == "flow":
            with self._changed:
                self._held.clear()
                self._changed.notify_all()
        elif words[0] == "lose" and words[1] in ("answer", "request"):
            with self._changed:
                self._lose[words[1] + "s"] = int(words[2]) if len(words) > 2 else 1
        elif what == "lost":
            self.wait_lost()
        elif what == "silence":
            self._silence()
        elif what == "abandoned":
            self._wait_abandoned()
        elif words[:2] == ["delay", "connects"]:
            self._connect_delay = float(words[2])
        else:
            raise BadCase(f"a network cannot {what}")

    def heal(self) -> None:
        """From now on all is well."""
        with self._changed:
            self._lose.clear()
        self._connect_delay = 0.0
        self.do("accept")
        self.do("flow")

    def wait_lost(self) -> None:
        """Waits until what was to be lost is."""
        with self._changed:
            if not self._changed.wait_for(lambda: not self._lose, LIMIT):
                raise Problem(f"nothing came that could be lost: {self._lose}")

    def losses_left(self) -> bool:
        with self._changed:
            return bool(self._lose)

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._changed.notify_all()
        self._refuse()
        self._cut()
        self._reservation.close()

    def _reconnect(self) -> None:
        self._cut()
        with self._changed:
            if not self._changed.wait_for(lambda: any(not link.is_cut for link in self._links), LIMIT):
                raise Problem("the library did not reconnect")

    def _silence(self) -> None:
        with self._changed:
            if not self._links:
                raise Problem("there is no connection to silence")
            self._silent_since = time.monotonic()
            for link in self._links:
                link.silence()

    def _wait_abandoned(self) -> None:
        """A close cannot overtake unsent bytes, so a new connection counts as well."""
        with self._changed:
            while all(link.is_silent for link in self._links) and not all(link.is_abandoned() for link in self._links):
                if time.monotonic() > self._silent_since + _SILENCE_LIMIT:
                    raise Problem(f"the library still uses a connection that has been silent for {_SILENCE_LIMIT} s")
                self._changed.wait(0.1)

    def _accept(self) -> None:
        if self._listener is not None:
            return
        listener = socket.create_server(("127.0.0.1", self._port), backlog=64)
        self._listener = listener
        threading.Thread(target=self._serve, args=(listener,), daemon=True).start()

    def _refuse(self) -> None:
        listener, self._listener = self._listener, None
        if listener is not None:
            listener.shutdown(socket.SHUT_RDWR)  # ends accept()
            listener.close()

    def _cut(self) -> None:
        with self._changed:
            links = list(self._links)
        for link in links:
            link.cut()

    def _serve(self, listener: socket.socket) -> None:
        while True:
            try:
                near, _ = listener.accept()
            except OSError:
                return  # connections are refused from now on
            near.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            try:
                far = socket.create_connection(self._target)
            except ConnectionRefusedError:
                _reset(near)  # the broker is away
                continue
            far.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            link = _Link(near, far)
            with self._changed:
                self._links.add(link)
                self._changed.notify_all()
            for direction, source, sink in (("requests", near, far), ("answers", far, near)):
                pump = threading.Thread(target=self._pump, args=(link, direction, source, sink), daemon=True)
                pump.start()

    def _pump(self, link: "_Link", direction: str, source: socket.socket, sink: socket.socket) -> None:
        frames = Frames(direction, link.protocol_streams)
        time.sleep(self._connect_delay)
        try:
            while (data := source.recv(1 << 16)) and not link.is_silent:
                with self._changed:
                    self._changed.wait_for(lambda: direction not in self._held or self._closed or link.is_cut)
                    count, place = frames.find(data, self._lose.get(direction, 0))
                    if place is not None:
                        del self._lose[direction]
                        self._changed.notify_all()
                    elif direction in self._lose:
                        self._lose[direction] -= count
                self._observer.passes(id(link), direction, data if place is None else data[:place])
                sink.sendall(data if place is None else data[:place])
                if place is not None:
                    break
        except OSError:
            pass  # one of the two has gone, and so goes the other
        if link.is_silent:
            return  # neither side learns that the other has gone
        link.cut()
        with self._changed:
            last = link in self._links
            self._links.discard(link)
            self._changed.notify_all()
        if last:
            self._observer.ended(id(link))


class _Link:
    """A connection of the library's, and the one to the broker that belongs to it."""

    def __init__(self, near: socket.socket, far: socket.socket) -> None:
        self._sockets = (near, far)
        self._lock = threading.Lock()
        self.protocol_streams: set[int] = set()
        self.is_cut = False
        self.is_silent = False

    def silence(self) -> None:
        """Stops reading. The small buffer soon leaves the library with unsent bytes."""
        self.is_silent = True
        with self._lock:
            if not self.is_cut:
                self._sockets[0].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)

    def is_abandoned(self) -> bool:
        """Whether the library has closed its end."""
        with self._lock:
            if self.is_cut:
                return True
            poller = select.poll()
            poller.register(self._sockets[0], select.POLLRDHUP)
            return bool(poller.poll(0))

    def cut(self) -> None:
        with self._lock:
            if self.is_cut:
                return
            self.is_cut = True
            for end in self._sockets:
                with contextlib.suppress(OSError):  # it was broken already
                    end.shutdown(socket.SHUT_RDWR)  # wakes who reads it
                _reset(end)


def _reset(end: socket.socket) -> None:
    """Closes it so that the other side sees a broken connection."""
    end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    end.close()
