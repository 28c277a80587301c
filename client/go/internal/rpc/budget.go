package rpc

import "time"

// A Budget says how often a client may repeat what a busy broker refused: once for ten new calls, and once a second
// beside that. Without it, repetitions of many clients would keep an overloaded broker overloaded. A repetition that the
// broker takes costs nothing, so a client is soon done with them once there is room. A few may be saved up.
type Budget struct {
	tokens float64
	last   time.Time
}

const (
	perCall   = 0.1
	perSecond = 1
	savedMax  = 10
)

// NewBudget makes a full one.
func NewBudget() Budget { return Budget{tokens: savedMax} }

func (b *Budget) add(tokens float64) { b.tokens = min(b.tokens+tokens, savedMax) }

// OnCall counts a new call.
func (b *Budget) OnCall() { b.add(perCall) }

// OnTaken says that a repetition was not refused again.
func (b *Budget) OnTaken() { b.add(1) }

// Take pays for a repetition now. False: ask again in UntilNext.
func (b *Budget) Take(now time.Time) bool {
	if !b.last.IsZero() && now.After(b.last) {
		b.add(now.Sub(b.last).Seconds() * perSecond)
	}
	b.last = now
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}

// UntilNext is how long after a Take that was in vain there is a repetition, at the latest.
func (b *Budget) UntilNext() time.Duration {
	return time.Duration(max(0, 1-b.tokens) / perSecond * float64(time.Second))
}
