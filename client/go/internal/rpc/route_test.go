package rpc

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
)

const a, b, c, other = "a:1", "b:1", "c:1", "other:1"

var away = status.Error(codes.Unavailable, "connection refused")

func at(seconds float64) time.Time {
	return time.Unix(1000, 0).Add(time.Duration(seconds * float64(time.Second)))
}

func names(leader string) error {
	said, err := status.New(codes.Unavailable, "it follows").WithDetails(
		&errdetails.ErrorInfo{Reason: "NOT_LEADER", Domain: "penstock.dev", Metadata: map[string]string{"leader": leader}})
	if err != nil {
		panic(err)
	}
	return said.Err()
}

// expectTurns lets the current address fail with each error, and compares the addresses that follow.
func expectTurns(t *testing.T, route *Route, seconds float64, errs []error, want ...string) {
	t.Helper()
	var got []string
	for _, err := range errs {
		route.Note(route.Turn(), err, at(seconds))
		got = append(got, route.Turn().Address)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAddressesArePartedByCommasSemicolonsOrBlanks(t *testing.T) {
	for text, want := range map[string][]string{
		"a:1,b:1,c:1": {a, b, c}, " a:1 ; b:1\tc:1,a:1,\r\n": {a, b, c}, "dns:///a:1": {"dns:///a:1"}, "unix:/a b": {"unix:/a b"},
	} {
		if got, err := ReadAddresses(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for text, named := range map[string]string{"a:1,b,c:1": `"b"`, "a:1,b:": `"b:"`, " , ": `" , "`} {
		if _, err := ReadAddresses(text); err == nil || !strings.HasSuffix(err.Error(), named) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestTheRouteMovesOnceHoweverManyCallsFail(t *testing.T) {
	route := NewRoute([]string{a, b, c})
	first := route.Turn()
	route.Note(first, away, at(0))
	route.Note(first, away, at(0))
	expectTurns(t, route, 0, []error{nil, status.Error(codes.NotFound, ""), away, away}, b, b, c, a)
	route.Note(first, away, at(0))
	expectTurns(t, route, 0, []error{nil}, a)
}

func TestAListedLeaderIsCalledNextAndADeadOneHidesNoOther(t *testing.T) {
	expectTurns(t, NewRoute([]string{a, b, c}), 0, []error{names(c)}, c)
	expectTurns(t, NewRoute([]string{a, b, c}), 0, []error{away, names(a), away}, b, a, c)
}

func TestAnUnlistedLeaderIsADetourAfterTheWholeList(t *testing.T) {
	route := NewRoute([]string{a, b, c})
	expectTurns(t, route, 0, []error{names(other), names(other), names(other), away, names(other), away}, b, c, other, a, other, b)
	expectTurns(t, route, 3.1, []error{names(other)}, c)
}

func TestOneAddressIsAClusterOnceItNamesALeader(t *testing.T) {
	route := NewRoute([]string{a})
	expectTurns(t, route, 0, []error{away}, a)
	if got := route.Pause(time.Second/2, at(0)); got != time.Second/2 {
		t.Errorf("alone it pauses for %v", got)
	}
	expectTurns(t, route, 0, []error{names("unix:/socket"), names(other), away}, a, other, a)
	if got := route.Pause(time.Minute, at(0)); got != 10*time.Millisecond {
		t.Errorf("in a cluster it pauses for %v", got)
	}
}

func TestPausesGrowWithTheStreak(t *testing.T) {
	route := NewRoute([]string{a, b})
	for seconds := 0.0; seconds <= 8; seconds += 2 {
		route.Note(route.Turn(), away, at(seconds))
	}
	got := []time.Duration{route.Pause(time.Minute, at(8)), route.Pause(time.Minute, at(100)), route.Pause(time.Millisecond, at(8))}
	route.Note(route.Turn(), away, at(11.1))
	got = append(got, route.Pause(time.Minute, at(11.1)))
	if !slices.Equal(got, []time.Duration{500 * time.Millisecond, time.Second, time.Millisecond, 10 * time.Millisecond}) {
		t.Errorf("got %v", got)
	}
}

func TestWhoFailsFastTriesTheWholeListAndTheNamedLeader(t *testing.T) {
	route := NewRoute([]string{a, b})
	seconds := 0.0
	fail := func(search *Search, err error) bool {
		turn := route.Turn()
		route.Note(turn, err, at(seconds))
		return search.TriedAll(route, turn)
	}
	var first, later Search
	got := []bool{fail(&first, names(other)), fail(&first, names(other)), fail(&first, away), fail(&first, away), fail(&later, away)}
	seconds = 60 // a wait that has come through one takeover has the whole list for the next
	got = append(got, fail(&first, away))
	if !slices.Equal(got, []bool{false, false, false, true, false, false}) {
		t.Errorf("got %v", got)
	}
}

func TestOnlySomeDetoursKeepTheirConnection(t *testing.T) {
	channel, err := NewChannel(Options{Addresses: []string{"127.0.0.1:1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer channel.Close()
	var states []func() connectivity.State
	for _, port := range "23456" {
		channel.Route.Note(channel.Route.Turn(), names("127.0.0.1:"+string(port)), at(0))
		used, err := channel.acquire(channel.Route.Turn().Address, true) // which connects to nothing until it has a call
		if err != nil {
			t.Fatal(err)
		}
		states = append(states, used.conn.GetState)
	}
	for i, state := range states {
		if closed := state() == connectivity.Shutdown; closed != (i == 0) {
			t.Errorf("detour %d is %v", i, state())
		}
	}
}

func TestPausesAreCappedOnlyForADNSName(t *testing.T) {
	for address, want := range map[string]bool{
		"broker:1": true, "dns:///broker:1": true, "10.0.0.1:1": false, "[::1]:1": false, "localhost:1": false, "unix:/socket": false,
	} {
		if got := NewRoute([]string{address}).Pause(time.Minute, at(0)); (got < time.Minute) != want {
			t.Errorf("%s: the pause is %v", address, got)
		}
	}
}

func TestOneAddressKeepsForwardingAfterAnUnreachableLeader(t *testing.T) {
	route := NewRoute([]string{a})
	expectTurns(t, route, 0, []error{names(other), away, names(other), away}, other, a, a, a)
	if !route.Turn().forward {
		t.Error("streams are not forwarded")
	}
	expectTurns(t, route, 2.5, []error{names(other)}, other)
}

func TestAListForwardsOnlyToTheLeaderThatWasUnreachable(t *testing.T) {
	route := NewRoute([]string{a, b})
	expectTurns(t, route, 0, []error{names(b), away}, b, a)
	if got := route.Turn(); !got.forward || got.forwardTo != b {
		t.Errorf("got %+v", got)
	}
}

func TestAHintLeadsOnlyToAListedAndReachableLeader(t *testing.T) {
	route := NewRoute([]string{a, b})
	hint := func(leader string, seconds float64) string {
		route.followHint(route.Turn(), leader, at(seconds))
		return route.Turn().Address
	}
	got := []string{hint(other, 0), hint(b, 0)}
	route.Note(route.Turn(), away, at(0))
	if got = append(got, hint(b, 1), hint(b, 31)); !slices.Equal(got, []string{a, b, a, b}) {
		t.Errorf("got %v", got)
	}
}
