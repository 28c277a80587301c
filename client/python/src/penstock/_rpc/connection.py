"""The connection to a broker, or to the leader of a cluster: opened where it is used first, and anew after a fork."""

from __future__ import annotations

import functools
import math
import os
import threading
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import grpc

from penstock import _timer
from penstock._clock import monotonic
from penstock._rpc import fork, gevent, protocol
from penstock._rpc.link import Link
from penstock._rpc.redial import FIRST_TIMEOUT, LONGEST_TIMEOUT, Redial
from penstock._rpc.route import Route, Turn, is_dns_name, is_loopback, read_addresses
from penstock._rpc.token import Token
from penstock._status import NotTaken, WrongPort, error_of
from penstock._tls import Tls as Tls
from penstock._tls import TlsOption, check_plaintext, credentials_for
from penstock.errors import Cancelled, DeadlineExceeded, Error, Unauthenticated, Unavailable

Endpoint = str | Sequence[str]

DEFAULT_ENDPOINT = "127.0.0.1:7420"
# How long a fork waits for calls under way to end, once their channel is closed.
_FORK_WAIT = 2.0
# So many channels are kept to leaders that are not in the list.
_DETOURS = 4
# How long a new channel is taken to be connecting, unless its calls end sooner.
_CONNECTING = 0.25
# Failures that name no leader replace a channel at most this often, in seconds.
_RENEW_INTERVAL = 0.25
# How gRPC reports an HTTP/1.1 response.
_HTTP1_REPLY = "Trying to connect an http1.x server"


def default_endpoint() -> str:
    return os.environ.get("PENSTOCK_ENDPOINT") or DEFAULT_ENDPOINT


class Way(NamedTuple):
    """Where one call goes."""

    turn: Turn
    link: Link


class Connection:
    """A channel for each broker that was called, and the route that says whose turn it is. Any thread may use it."""

    def __init__(self, endpoint: Endpoint | None, tls: TlsOption, token: Token) -> None:
        """Without an endpoint it follows PENSTOCK_ENDPOINT, which may change: each test may have a broker of its own."""
        fork.check()
        self._followed = default_endpoint() if endpoint is None else None
        self.token = token
        self._tls = tls
        self._credentials = credentials_for(tls)
        self._route = self._route_to(default_endpoint() if endpoint is None or endpoint == "" else endpoint)
        self.protocol_checked = False
        self._reset()
        fork.connections.add(self)

    def _route_to(self, endpoint: Endpoint) -> Route:
        addresses = read_addresses(endpoint)
        return Route(addresses, loopback_only=check_plaintext(addresses, self._tls, self.token))

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._fork_progress = threading.Condition(self._lock)
        self._links: dict[tuple[str, bool], Link] = {}
        self._redials: dict[str, Redial] = {}
        self._draining: list[Link] = []
        self._renewed_at = -math.inf
        self._way: Way | None = None
        self._under_way = 0
        self._connected_by = 0.0
        self._forking = False
        self._parked: list[Callable[[], None]] = []
        self.closed = False
        self.closing = threading.Event()
        self.is_away = False
        """The last call found no broker, and said so in the log."""
        self._logged: Turn | None = None
        # Grows with every channel: a call that ended because its channel was closed for a fork is made again.
        self.generation = 0

    def way(self) -> Way:
        """Where the next call goes. ValueError: the process is being forked, as gRPC says of a closed channel."""
        if self._followed is not None and self._followed != default_endpoint():
            self._follow(default_endpoint())
        way = self._way
        if way is not None and not way.link.closed and not way.link.is_stale():
            return way
        with self._lock:
            turn = self._route.turn
            way = self._way = Way(turn, self._link_to(turn.address))
            return way

    def link_to(self, address: str) -> Link:
        """For a call to a particular address. Raises like `way`."""
        with self._lock:
            return self._link_to(address)

    @property
    def endpoint(self) -> str:
        return ",".join(self._route.addresses) if self._followed is None else default_endpoint()

    def _follow(self, endpoint: str) -> None:
        route, credentials = self._route_to(endpoint), credentials_for(self._tls)
        with self._lock:
            self._route, self._followed, self._credentials = route, endpoint, credentials
            self.protocol_checked = False
        self._close_links()

    def _link_to(self, address: str) -> Link:
        if self._forking:
            raise ValueError("the process is being forked")
        if self.closed:
            raise Cancelled("the client was closed")
        # A channel that was opened before a cluster showed is too patient for one. It stays for the calls that it has.
        key = (address, self._route.in_cluster)
        link = self._links.get(key)
        if link is not None and link.is_stale():
            self._draining = [each for each in (*self._draining, self._links.pop(key)) if not each.closed]
            link.drain()
            link = self._way = None
        if link is None or link.closed:
            redial = self._redials.get(address)
            timeout = redial.foreground_timeout if redial else FIRST_TIMEOUT
            may_redial = self._route.in_cluster and not fork.in_uwsgi_master()
            link = self._links[key] = self._open_link(address, timeout if may_redial else LONGEST_TIMEOUT)
            detours = [other for other in self._links if other != key and other[0] not in self._route.addresses]
            if len(detours) >= _DETOURS:
                # Closing waits for the channel's callbacks, and this may be one of them.
                _timer.call_at(0.0, self._links.pop(detours[0]).close)
        return link

    def failed(self, way: Way, call: Any, started: float | None = None) -> Error:
        """The error of a finished gRPC call. If it says that there is no leader at that address, the route moves on."""
        error = error_of(call, way.turn.address, in_cluster=way.link.in_cluster)
        if isinstance(error, Cancelled) and way.link.stood_still:
            error = Unavailable(f"broker at {way.turn.address}: the connection stopped responding")
        if _HTTP1_REPLY in error.message and not (self.protocol_checked or way.link.in_cluster):
            return WrongPort(
                f"{way.turn.address} speaks HTTP/1.1, not gRPC, and may be the dashboard's port; "
                "set the endpoint to the broker's grpc.address (port 7420 by default)"
            )
        if isinstance(error, Unauthenticated) and self.token.function is not None:
            self.token.function.discard()
        if isinstance(error, Unavailable):
            leader = error.leader if isinstance(error, NotTaken) else None
            # gRPC reconnects by itself, but with the old certificates and timeout, and after a failed DNS lookup it
            # backs off for up to two minutes.
            may_be_stale = self._credentials is not None or is_dns_name(way.turn.address)
            if not error._not_sent:
                self._renew(way, at_once=bool(leader))
            elif way.link.in_cluster:
                _timer.call_at(0.0, lambda: self._redial(way))
            elif may_be_stale:
                self._renew(way, at_once=False)
            self.move_on(way, leader)
        elif isinstance(error, Unauthenticated) and self._credentials is not None:
            self._renew(way, at_once=False)
        elif isinstance(error, DeadlineExceeded):
            if started is not None and way.link.silent_for(monotonic() - started):
                self._renew(way, at_once=True)
        elif not isinstance(error, Cancelled):
            way.link.heard()
        return error

    def _redial(self, way: Way) -> None:
        """Replaces a channel that cannot connect as soon as a new one can."""
        address = way.turn.address
        with self._lock:
            if self._forking or self._links.get((address, True)) is not way.link:
                return
            redial = self._redials.setdefault(address, Redial())
            link = redial.start(functools.partial(self._open_link, address))
        if link is None:
            return

        def finished(connected: bool) -> None:
            unused = link
            with self._lock:
                redial.finish(link, connected=connected)
                if connected and self._links.get((address, True)) is way.link:
                    unused, self._links[address, True], self._way = way.link, link, None
                self._draining = [each for each in (*self._draining, unused) if not each.closed]
            unused.drain()

        link.connect(2 * LONGEST_TIMEOUT, finished)

    def _renew(self, way: Way, *, at_once: bool) -> None:
        """Gives later calls to this address a new connection, which a load balancer may route to another broker."""
        key, now = (way.turn.address, way.link.in_cluster), monotonic()
        with self._lock:
            if self._links.get(key) is not way.link or not (at_once or now - self._renewed_at >= _RENEW_INTERVAL):
                return
            self._draining = [link for link in (*self._draining, self._links.pop(key)) if not link.closed]
            self._renewed_at, self._way = now, None
        way.link.drain()

    def succeeded(self, way: Way, call: Any) -> None:
        """Takes note of a finished unary call, and of the leader hint that it has if a follower forwarded it."""
        self.is_away = False
        way.link.heard()
        for key, value in call.trailing_metadata() or ():
            if key == "penstock-leader":
                with self._lock:
                    self._route.follow_hint(way.turn, value, monotonic())
                    self._way = None

    def check_protocol(self, response: bytes) -> None:
        """Takes the response to GetProtocol, which precedes all other calls until one has passed this check."""
        protocol.check(response)
        self.protocol_checked = True

    def move_on(self, way: Way, leader: str | None = None) -> None:
        with self._lock:
            self._route.fail(way.turn, leader, monotonic())
            self._way = None

    def tried_all(self, since: Way) -> bool:
        """Whether a caller that fails fast, and failed first on that way, gives up."""
        with self._lock:
            return not self._route.in_cluster or self._route.tried_all(since.turn)

    def is_news(self, way: Way) -> bool:
        """Whether to log a failure: not at each attempt, nor for each call that the same broker has left unanswered."""
        with self._lock:
            if self.is_away or way.turn == self._logged:
                return False
            self.is_away, self._logged = True, way.turn
            return True

    def pause(self, usual: float) -> float:
        """Before the next attempt to reach a broker."""
        with self._lock:
            return self._route.pause(usual, monotonic())

    def _open_link(self, address: str, connect_timeout: float) -> Link:
        fork.require_working_grpc()
        gevent.prepare()
        self.token.metadata(fresh=True)
        self._connected_by = monotonic() + _CONNECTING
        open_channel = functools.partial(self._open_channel, address, connect_timeout)
        return Link(open_channel, in_cluster=self._route.in_cluster, dns_name=is_dns_name(address))

    def _open_channel(self, address: str, connect_timeout: float) -> Any:
        proxy = None if is_loopback(address) else os.environ.get("grpc_proxy")
        options: list[tuple[str, Any]] = [
            ("grpc.max_receive_message_length", 64 << 20),
            ("grpc.keepalive_time_ms", 10_000),
            # Long, for the answer is only read when some code lets go of the interpreter's lock, or every few seconds.
            ("grpc.keepalive_timeout_ms", 15_000),
            ("grpc.http2.ping_timeout_ms", 15_000),  # its default is a minute
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.http2.max_pings_without_data", 0),
            # Short: the library has pauses of its own, and gRPC fails calls in its pause without trying.
            ("grpc.initial_reconnect_backoff_ms", 50),
            ("grpc.max_reconnect_backoff_ms", 200),
            ("grpc.min_reconnect_backoff_ms", int(connect_timeout * 1000)),
            ("grpc.dns_min_time_between_resolutions_ms", 500),
            ("grpc.use_local_subchannel_pool", 1),
            # Otherwise gRPC would take http_proxy and https_proxy too, which are meant for the web.
            ("grpc.enable_http_proxy", int(proxy is not None)),
        ]
        if proxy is not None:
            options.append(("grpc.http_proxy", proxy))
        if self._credentials is None:
            return grpc.insecure_channel(address, options=options)
        if self._credentials.server_name:
            options.append(("grpc.ssl_target_name_override", self._credentials.server_name))
        return grpc.secure_channel(address, self._credentials.current(), options=options)

    def begin(self) -> bool:
        """A call goes out on the channel. False: not now, for the process is being forked."""
        with self._lock:
            if self._forking:
                return False
            self._under_way += 1
            return True

    def end(self) -> None:
        """It is over, and nothing of gRPC's is held for it any more."""
        with self._lock:
            self._under_way -= 1
            if self._forking and self._under_way == 0:
                self._fork_progress.notify_all()
        self.release()

    def release(self) -> None:
        """Closes idle channels in uWSGI's master, so that its workers inherit none."""
        if not fork.in_uwsgi_master():
            return
        with self._lock:
            links = self.links()
            if not links or self._under_way > 0 or any(link.busy for link in links):
                return
            self._forget_links()
        with fork.stopping_grpc():
            for link in links:
                link.close()

    def run(self, function: Callable[[], None]) -> None:
        """Now, or after the fork that is under way."""
        with self._lock:
            if self._forking:
                self._parked.append(function)
                return
        function()

    def wait_for_fork(self) -> None:
        """Until a fork that is under way is over."""
        with self._lock:
            while self._forking:
                self._fork_progress.wait()

    def close(self) -> None:
        with self._lock:
            self.closed = True
        self.closing.set()
        self._close_links()

    def links(self) -> list[Link]:
        attempts = [redial.attempt for redial in self._redials.values() if redial.attempt]
        return [*self._links.values(), *self._draining, *attempts]

    def _forget_links(self) -> None:
        self._links, self._redials, self._draining, self._way = {}, {}, [], None

    def _close_links(self) -> None:
        with self._lock:
            links = self.links()
            self._forget_links()
            self.generation += 1
        for link in links:
            link.close()

    # Around a fork.

    def before_fork(self) -> bool:
        """Whether there was a channel to close."""
        with self._lock:
            self._forking = True
            was_open = bool(self._links or self._draining)
            # gRPC keeps its threads if a channel is closed while it connects, as after the fork before this one.
            self._fork_progress.wait_for(lambda: self._under_way == 0, self._connected_by - monotonic())
        self._close_links()
        give_up = monotonic() + _FORK_WAIT
        with self._lock:
            while self._under_way > 0 and monotonic() < give_up:
                self._fork_progress.wait(give_up - monotonic())
        return was_open

    def after_fork_in_parent(self) -> None:
        with self._lock:
            self._forking = False
            parked, self._parked = self._parked, []
            self._fork_progress.notify_all()
        for function in parked:
            function()

    def after_fork_in_child(self) -> None:
        closed = self.closed
        self._reset()
        if closed:
            self.closed = True
            self.closing.set()
