"""Which broker is called next: without a broker, with the time as an argument."""

from __future__ import annotations

from typing import Any

import pytest

from penstock import errors
from penstock._rpc.route import Route, read_addresses

A, B, C, OTHER = "a:1", "b:1", "c:1", "other:1"


def fail(route: Route, leader: str | None = None, now: float = 0.0) -> str:
    """The current address fails. Gives the next."""
    route.fail(route.turn, leader, now)
    return route.turn.address


@pytest.mark.parametrize("endpoint", ["a:1,b:1,c:1", " a:1 ; b:1\tc:1,\r\n", [A, B, C], ("a:1, b:1", C, A)])
def test_addresses_are_parted_by_commas_semicolons_or_blanks(endpoint: Any) -> None:
    assert read_addresses(endpoint) == [A, B, C]


def test_the_path_of_a_socket_stays_whole() -> None:
    assert read_addresses("unix:/a b,c") == ["unix:/a b,c"]


@pytest.mark.parametrize(("endpoint", "named"), [("a:1,b,c:1", "'b'"), (" , ", "' , '"), ([], "[]"), ([A, 7], "7")])
def test_a_wrong_entry_is_named(endpoint: Any, named: str) -> None:
    with pytest.raises(errors.InvalidArgument) as raised:
        read_addresses(endpoint)
    assert raised.value.message.endswith(f"got {named}")


def test_the_route_moves_once_however_many_calls_fail() -> None:
    route = Route([A, B, C])
    first = route.turn
    for _ in range(2):
        route.fail(first, None, 0)
    assert [route.turn.address, fail(route), fail(route)] == [B, C, A]
    route.fail(first, None, 0)
    assert route.turn.address == A


def test_a_listed_leader_is_called_next() -> None:
    assert fail(Route([A, B, C]), C) == C


def test_a_broker_that_names_a_dead_leader_hides_no_other() -> None:
    route = Route([A, B, C])
    assert [fail(route), fail(route, A), fail(route)] == [B, A, C]


def test_an_unlisted_leader_is_a_detour_after_the_whole_list() -> None:
    route = Route([A, B, C])
    assert [fail(route, OTHER) for _ in range(3)] == [B, C, OTHER]
    assert [fail(route), fail(route, OTHER), fail(route)] == [A, OTHER, B]
    assert fail(route, OTHER, now=3.1) == C, "a new streak tries the list first"


def test_one_address_is_a_cluster_once_it_names_a_leader() -> None:
    route = Route([A])
    assert (fail(route), route.pause(0.5, 0)) == (A, 0.5)
    assert fail(route, "unix:/socket") == A
    assert (fail(route, OTHER), route.pause(5, 0)) == (OTHER, 0.01)
    assert fail(route) == A


def test_pauses_grow_with_the_streak() -> None:
    route = Route([A, B])
    for now in range(100, 109, 2):
        fail(route, now=now)
    assert [route.pause(5, now) for now in (100, 108, 200)] == [0.01, 0.5, 1]
    assert route.pause(0.2, 108) == 0.2
    fail(route, now=111.1)
    assert route.pause(5, 111.1) == 0.01


def test_who_fails_fast_tries_the_whole_list_and_the_named_leader() -> None:
    route = Route([A, B])
    first, told = route.turn, []
    for leader in (OTHER, OTHER, None, None):
        fail(route, leader)
        told.append(route.tried_all(first))
    assert told == [False, False, False, True]
    later = route.turn
    fail(route)
    assert not route.tried_all(later), "what failed before a call began does not count for it"
    fail(route, now=60)
    assert not route.tried_all(first), "a wait that has come through one takeover has the whole list for the next"


def test_pauses_are_capped_only_for_a_dns_name() -> None:
    addresses = ["broker:1", "dns:///broker:1", "10.0.0.1:1", "[::1]:1", "localhost:1", "unix:/socket"]
    assert [Route([address]).pause(5, 0) for address in addresses] == [1, 1, 5, 5, 5, 5]


def test_one_address_keeps_forwarding_after_an_unreachable_leader() -> None:
    route = Route([A])
    turns = [(fail(route, leader), bool(route.turn.forward)) for leader in (OTHER, None, OTHER, None)]
    assert turns == [(OTHER, False), (A, True), (A, True), (A, True)]
    assert fail(route, OTHER, now=2.5) == OTHER, "the leader is tried again after the cooldown"


def test_a_list_forwards_only_to_the_leader_that_was_unreachable() -> None:
    route = Route([A, B])
    assert [fail(route, B), fail(route)] == [B, A]
    assert dict(route.turn.forward) == {"penstock-forward": "1", "penstock-unreachable": B}


def test_a_hint_leads_only_to_a_listed_and_reachable_leader() -> None:
    route = Route([A, B])

    def hint(leader: str, now: float) -> str:
        route.follow_hint(route.turn, leader, now)
        return route.turn.address

    assert [hint(OTHER, 0), hint(B, 0), fail(route), hint(B, 1), hint(B, 31)] == [A, B, A, A, B]
