package rpc

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"
)

const (
	connectTimeoutMin = time.Second
	connectTimeoutMax = 10 * time.Second
)

// A connectRound tracks the failures since the connect timeout last changed.
type connectRound struct {
	timeout   time.Duration
	began     time.Time // zero: nothing has failed
	firstTurn int       // no broker has responded from this turn on
}

// ConnectTimeout is the time allowed for connecting to one broker of a cluster. It doubles after each failed round.
func (r *Route) ConnectTimeout() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.round.timeout, connectTimeoutMin)
}

// Reached resets the connect timeout after a broker has served a call.
func (r *Route) Reached() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.round = connectRound{}
}

// noteRound counts a failed turn. While some broker responds, an election is likely, and a longer wait for the dead
// leader would only delay the failover; the timeout then grows slowly.
func (r *Route) noteRound(turn Turn, err error, now time.Time) {
	if r.round.began.IsZero() {
		r.round = connectRound{connectTimeoutMin, now, turn.number}
	}
	if !strings.Contains(status.Convert(err).Message(), "connection error") {
		r.round.firstTurn = turn.number + 1
	}
	// Calls on a failed connection return at once, so a round also has a minimum duration.
	lasted := now.Sub(r.round.began)
	if slices.Min(r.failed) >= r.round.firstTurn && lasted >= r.round.timeout || lasted >= connectTimeoutMax {
		r.round = connectRound{min(2*r.round.timeout, connectTimeoutMax), now, turn.number + 1}
	}
}
