package rpc

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A failure that comes later than this after the last one begins a new streak.
const streakGap = 3 * time.Second

var hostAndPort = regexp.MustCompile(`^(\[[^\]\s]+\]|[^:/\s]+):[0-9]{1,5}$`)

// ReadAddresses gives the addresses in a text, where commas, semicolons or blanks part them.
func ReadAddresses(text string) ([]string, error) {
	if strings.HasPrefix(text, "unix:") { // the path of a socket may have any letter
		return []string{text}, nil
	}
	entries := strings.FieldsFunc(text, func(letter rune) bool { return letter == ',' || letter == ';' || unicode.IsSpace(letter) })
	if len(entries) == 0 {
		entries = []string{text}
	}
	var addresses []string
	for _, entry := range entries {
		// One address alone may be any target of gRPC's.
		if !strings.Contains(entry, ":") || len(entries) > 1 && !hostAndPort.MatchString(entry) {
			return nil, fmt.Errorf("write host:port, for instance 127.0.0.1:7420; is %q", entry)
		}
		if !slices.Contains(addresses, entry) {
			addresses = append(addresses, entry)
		}
	}
	return addresses, nil
}

// NotLeader says whether a broker has done nothing because it does not lead, and which leader it names, if any.
func NotLeader(err error) (leader string, is bool) {
	if status.Code(err) != codes.Unavailable {
		return "", false
	}
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.Reason == "NOT_LEADER" {
			return info.Metadata["leader"], true
		}
	}
	return "", false
}

// A Turn is the time in which calls go to one address. It ends with the first of them that fails.
type Turn struct {
	number  int
	Address string
}

// A Route says which broker is called next, in the search for the leader of a cluster. Time is an argument. Any goroutine
// may use it.
type Route struct {
	addresses []string

	mu          sync.Mutex
	inCluster   bool
	turn        Turn
	position    int
	failed      []int // for each address, the number of the last turn in which it has failed
	streakTurn  int
	streakBegan time.Time
	lastFailure time.Time
}

// NewRoute begins at the first of one or more addresses.
func NewRoute(addresses []string) *Route {
	return &Route{addresses: addresses, inCluster: len(addresses) > 1, turn: Turn{1, addresses[0]}, failed: make([]int, len(addresses))}
}

// Turn is the current one.
func (r *Route) Turn() Turn {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.turn
}

// InCluster says that there are several addresses, or that a broker has said that it does not lead.
func (r *Route) InCluster() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.inCluster
}

func (r *Route) isListed(address string) bool { return slices.Contains(r.addresses, address) }

// Note takes what a call of a turn ended with. The route moves on if that is UNAVAILABLE.
func (r *Route) Note(turn Turn, err error, now time.Time) {
	if status.Code(err) != codes.Unavailable {
		return
	}
	leader, notLeader := NotLeader(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inCluster = r.inCluster || notLeader
	if turn != r.turn { // another call has noticed it first
		return
	}
	if now.Sub(r.lastFailure) > streakGap {
		r.streakTurn, r.streakBegan = turn.number, now
	}
	r.lastFailure = now
	if at := slices.Index(r.addresses, turn.Address); at >= 0 {
		r.failed[at] = turn.number
	}
	r.turn = Turn{turn.number + 1, r.after(turn.Address, leader)}
}

func (r *Route) after(failed, leader string) string {
	// A jump to a leader leaves the position alone. Otherwise a broker that keeps naming a dead one would hide the rest.
	// An address that is not listed comes last, for it may be out of reach or not fit the certificate.
	if leader != failed && (r.isListed(leader) || slices.Min(r.failed) >= r.streakTurn && hostAndPort.MatchString(leader)) {
		return leader
	}
	r.position = (r.position + 1) % len(r.addresses)
	if r.addresses[r.position] == failed {
		r.position = (r.position + 1) % len(r.addresses)
	}
	return r.addresses[r.position]
}

// Pause is how long to wait before the next attempt. In a cluster it is short while the streak is young, for a new leader
// is near then.
func (r *Route) Pause(usual time.Duration, now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.inCluster {
		return usual
	}
	return min(usual, max(10*time.Millisecond, min(now.Sub(r.streakBegan)/16, time.Second)))
}

// A Search is the failures in a row of one caller that fails fast. The zero value has had none.
type Search struct{ since int }

// TriedAll takes the turn in which the caller has failed, and says whether it gives up: every address has failed in this
// streak and since the search began, and no other was named.
func (s *Search) TriedAll(route *Route, failed Turn) bool {
	if s.since == 0 {
		s.since = failed.number
	}
	route.mu.Lock()
	defer route.mu.Unlock()
	return !route.inCluster || slices.Min(route.failed) >= max(s.since, route.streakTurn) && route.isListed(route.turn.Address)
}
