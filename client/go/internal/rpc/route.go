package rpc

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// A failure that comes later than this after the last one begins a new streak.
const streakGap = 3 * time.Second

const (
	// After a named leader was unreachable, redirects and leader hints to it are ignored for this long.
	redirectCooldown = 2 * time.Second
	hintCooldown     = 30 * time.Second
)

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
			return nil, fmt.Errorf("must be host:port, such as 127.0.0.1:7420, got %q", entry)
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
	number     int
	Address    string
	redirected bool   // a broker named this address as the leader's
	forward    bool   // bidirectional streams ask a follower to forward them
	forwardTo  string // if set, only to this leader
}

// StreamContext returns the context for a bidirectional stream of this turn.
func (t Turn) StreamContext(ctx context.Context) context.Context {
	if t.forwardTo != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "penstock-unreachable", t.forwardTo)
	}
	if t.forward {
		return metadata.AppendToOutgoingContext(ctx, "penstock-forward", "1")
	}
	return ctx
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
	round       connectRound

	unreachable    string // the last named leader that did not respond
	unreachableAt  time.Time
	behindBalancer bool
	forwardFailed  int // the number of the last failed turn with forward
}

// NewRoute begins at the first of one or more addresses.
func NewRoute(addresses []string) *Route {
	return &Route{addresses: addresses, inCluster: len(addresses) > 1, turn: Turn{number: 1, Address: addresses[0]}, failed: make([]int, len(addresses))}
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
	r.noteRound(turn, err, now)
	if turn.forward {
		r.forwardFailed = turn.number
	}
	// A broker that names the address just called advertises its load balancer.
	forward, forwardTo := r.behindBalancer || leader == turn.Address, ""
	if turn.redirected && !notLeader {
		r.unreachable, r.unreachableAt = turn.Address, now
		// With several addresses, streams must still reach a new leader directly.
		r.behindBalancer = len(r.addresses) == 1
		forward = true
		if !r.behindBalancer {
			forwardTo = turn.Address
		}
	}
	// A jump to a leader leaves the position alone. Otherwise a broker that keeps naming a dead one would hide the rest.
	if leader != turn.Address && r.mayJump(leader, now) {
		r.turn = Turn{number: turn.number + 1, Address: leader, redirected: true}
	} else {
		r.turn = Turn{number: turn.number + 1, Address: r.after(turn.Address), forward: forward, forwardTo: forwardTo}
	}
}

// followHint notes that a follower forwarded a call of this turn. Later calls go to the leader directly if it is listed.
func (r *Route) followHint(turn Turn, leader string, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inCluster = true
	if turn == r.turn && leader != turn.Address && r.isListed(leader) && !r.wasUnreachable(leader, now.Add(-hintCooldown)) {
		r.turn = Turn{number: turn.number + 1, Address: leader, redirected: true}
	}
}

func (r *Route) mayJump(leader string, now time.Time) bool {
	if r.behindBalancer && r.wasUnreachable(leader, now.Add(-redirectCooldown)) {
		return false
	}
	// An address that is not listed comes last, for it may be out of reach or not fit the certificate.
	return r.isListed(leader) || slices.Min(r.failed) >= r.streakTurn && hostAndPort.MatchString(leader)
}

func (r *Route) wasUnreachable(leader string, since time.Time) bool {
	return leader == r.unreachable && r.unreachableAt.After(since)
}

func (r *Route) after(failed string) string {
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
		if _, _, ok := dnsName(r.turn.Address); ok {
			return min(usual, resolveInterval)
		}
		return usual
	}
	return min(usual, max(10*time.Millisecond, min(now.Sub(r.streakBegan)/16, time.Second)))
}

// A Search is the failures in a row of one caller that fails fast. The zero value has had none.
type Search struct{ since int }

// TriedAll takes the turn in which the caller has failed, and says whether it gives up: every address has failed in this
// streak and since the search began, and no redirect or forwarding is left to try.
func (s *Search) TriedAll(route *Route, failed Turn) bool {
	if s.since == 0 {
		s.since = failed.number
	}
	route.mu.Lock()
	defer route.mu.Unlock()
	first := max(s.since, route.streakTurn)
	if route.turn.forward && route.forwardFailed < first {
		return false
	}
	return !route.inCluster || slices.Min(route.failed) >= first && route.isListed(route.turn.Address)
}
