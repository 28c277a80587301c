"""Which broker is called next, in the search for the leader of a cluster. Pure: time is an argument."""

from __future__ import annotations

import ipaddress
import math
import re
from collections.abc import Sequence
from typing import NamedTuple

from penstock.errors import InvalidArgument

# A failure that comes later than this after the last one begins a new streak.
_STREAK_GAP = 3.0
# After a named leader was unreachable, redirects and leader hints to it are ignored for this many seconds.
_REDIRECT_COOLDOWN = 2.0
_HINT_COOLDOWN = 30.0
_RESOLVE_INTERVAL = 1.0
_FORWARD = (("penstock-forward", "1"),)
_DNS_NAME = re.compile(r"(dns:(//[^/]*/)?)?(?!localhost:|unix:|[0-9.]+:)[^:/\[]+:[0-9]+")
_HOST_AND_PORT = re.compile(r"(\[[^\]\s]+\]|[^:/\s]+):[0-9]{1,5}")


def read_addresses(endpoint: str | Sequence[str]) -> list[str]:
    """The addresses in a text, where commas, semicolons or blanks part them, or in several such texts."""
    addresses: list[str] = []
    for text in [endpoint] if isinstance(endpoint, str) else endpoint:
        if not isinstance(text, str):
            raise _wrong(text)
        # The path of a socket may have any letter, and gRPC has lists of its own.
        addresses += [text] if text.startswith(("unix:", "ipv4:", "ipv6:")) else re.findall(r"[^,;\s]+", text)
    if not addresses:
        raise _wrong(endpoint)
    for address in addresses:
        if address.lower().startswith(("http://", "https://")):
            raise InvalidArgument(
                f"endpoint: must be the host:port of the gRPC API (port 7420 by default), not a URL, got {address!r}",
                field="endpoint",
            )
        host, _, port = address.rpartition(":")
        if not address.startswith("unix:") and (not host or not port.isdigit()):
            raise _wrong(address)
    return list(dict.fromkeys(addresses))


def _wrong(entry: object) -> InvalidArgument:
    return InvalidArgument(f"endpoint: must be host:port, got {entry!r}", field="endpoint")


def is_dns_name(address: str) -> bool:
    """Whether the IP address behind it can change."""
    return bool(_DNS_NAME.fullmatch(address))


def is_loopback(address: str) -> bool:
    """Whether an address is certain to be on this machine. It resolves no name."""
    if address.startswith(("unix:", "unix-abstract:")):
        return True
    if address.startswith(("ipv4:", "ipv6:")):
        return all(map(is_loopback, address[5:].lstrip("/").split(",")))
    host = address.removeprefix("dns:///").removeprefix("dns:").rpartition(":")[0].strip("[]")
    try:
        ip = ipaddress.ip_address(host)
    except ValueError:
        return host.lower() == "localhost"
    ip = getattr(ip, "ipv4_mapped", None) or ip
    return ip.is_loopback or ip.is_unspecified


class Turn(NamedTuple):
    """The time in which calls go to one address. It ends with the first of them that fails."""

    number: int
    address: str
    redirected: bool = False
    """A broker named this address as the leader's."""
    forward: tuple[tuple[str, str], ...] = ()
    """The metadata with which bidirectional streams ask a follower to forward them."""


class Route:
    """Its owner guards it."""

    def __init__(self, addresses: list[str], *, loopback_only: bool = False) -> None:
        """`loopback_only`: a leader on another machine counts as unreachable."""
        self._loopback_only = loopback_only
        self.addresses = addresses
        self.in_cluster = len(addresses) > 1
        """There are several addresses, or a broker has said that it does not lead."""
        self.turn = Turn(0, addresses[0])
        self._position = 0
        self._failed = dict.fromkeys(addresses, -1)  # the number of the last turn in which each has failed
        self._streak_turn = 0
        self._streak_began = self._last_failure = -math.inf
        self._unreachable = ("", -math.inf)  # the last named leader that did not respond, and when
        self._behind_balancer = False
        self._forward_failed = -1  # the number of the last failed turn with `forward`

    def fail(self, turn: Turn, leader: str | None, now: float) -> None:
        """A call of this turn found no leader. `leader` is what a NOT_LEADER named, perhaps empty; None: there was none."""
        self.in_cluster |= leader is not None
        if turn != self.turn:  # another call has noticed it first
            return
        if now - self._last_failure > _STREAK_GAP:
            self._streak_turn, self._streak_began = turn.number, now
        self._last_failure = now
        if turn.address in self._failed:
            self._failed[turn.address] = turn.number
        if turn.forward:
            self._forward_failed = turn.number
        # A broker that names the address just called advertises its load balancer.
        forward: tuple[tuple[str, str], ...] = _FORWARD if self._behind_balancer or leader == turn.address else ()
        if turn.redirected and leader is None:
            self._unreachable = (turn.address, now)
            # With several addresses, streams must still reach a new leader directly.
            self._behind_balancer = len(self.addresses) == 1
            forward = _FORWARD if self._behind_balancer else (*_FORWARD, ("penstock-unreachable", turn.address))
        # A jump to a leader leaves the position alone. Otherwise a broker that keeps naming a dead one would hide the rest.
        if leader and leader != turn.address and self._may_jump(leader, now):
            self.turn = Turn(turn.number + 1, leader, redirected=True)
            if self._loopback_only and not is_loopback(leader):
                self.fail(self.turn, None, now)
        else:
            self.turn = Turn(turn.number + 1, self._after(turn.address), forward=forward)

    def follow_hint(self, turn: Turn, leader: str, now: float) -> None:
        """A follower forwarded a call of this turn to `leader`. Later calls go there directly if it is listed."""
        self.in_cluster = True
        listed = leader in self._failed and leader != turn.address
        if turn == self.turn and listed and not self._was_unreachable(leader, now - _HINT_COOLDOWN):
            self.turn = Turn(turn.number + 1, leader, redirected=True)

    def _was_unreachable(self, leader: str, since: float) -> bool:
        address, when = self._unreachable
        return leader == address and when > since

    def _after(self, failed: str) -> str:
        self._position = (self._position + 1) % len(self.addresses)
        if self.addresses[self._position] == failed:
            self._position = (self._position + 1) % len(self.addresses)
        return self.addresses[self._position]

    def _may_jump(self, leader: str, now: float) -> bool:
        if self._behind_balancer and self._was_unreachable(leader, now - _REDIRECT_COOLDOWN):
            return False
        # An address that is not listed comes last, for it may be out of reach or not fit the certificate.
        return leader in self._failed or (
            self._all_failed(self._streak_turn) and bool(_HOST_AND_PORT.fullmatch(leader))
        )

    def _all_failed(self, since: int) -> bool:
        return min(self._failed.values()) >= since

    def tried_all(self, since: Turn) -> bool:
        """Every address has failed in this streak and from that turn on, and no redirect or forwarding is left to try."""
        first = max(since.number, self._streak_turn)
        if self.turn.forward and self._forward_failed < first:
            return False
        return self._all_failed(first) and self.turn.address in self._failed

    def pause(self, usual: float, now: float) -> float:
        """Before the next attempt. In a cluster it is short while the streak is young, for a new leader is near then."""
        if not self.in_cluster:
            return min(usual, _RESOLVE_INTERVAL) if is_dns_name(self.turn.address) else usual
        return min(usual, max(0.01, min((now - self._streak_began) / 16, 1.0)))
