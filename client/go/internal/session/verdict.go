package session

import (
	"slices"
	"time"

	"penstock.internal/penstock/internal/pb"
)

// The broker delays acknowledgements until its next response. An idle worker asks for them after one of these delays.
const (
	flushDelay = 10 * time.Millisecond
	// Only the metrics wait for accepted completions. Asking as early would double the messages of a lightly loaded worker.
	completionFlushDelay = time.Second
)

// A Verdict is what the broker has done with an outcome.
type Verdict int

const (
	Accepted  Verdict = iota + 1
	Invalid           // it recorded a failure instead
	Discarded         // it had no effect
	Unknown           // the lease ended before the response arrived
)

// scheduleFlush is called for each request that is not empty.
func (c *Core) scheduleFlush(now time.Duration) {
	switch {
	case len(c.unconfirmed) == 0 || c.options.OnSettled == nil || c.options.Offline:
	case c.verdictAwaited:
		c.flushAt = now + flushDelay
	default:
		c.flushAt = now + completionFlushDelay
	}
}

// RefusesCompletion reports whether OnRefusal will turn a completion into a failed attempt.
func (c *Core) RefusesCompletion(refusal *pb.Refusal) bool {
	return refusal.Reason == pb.Refusal_REASON_INVALID && slices.ContainsFunc(c.unconfirmed, func(frame sentFrame) bool {
		return slices.ContainsFunc(frame.outcomes, func(o *outcome) bool {
			return o.message.TaskId == refusal.TaskId && o.message.FencingToken == refusal.FencingToken && isCompleted(o.message)
		})
	})
}

// noteRefusal must precede the acknowledgement of the outcome's frame.
func (c *Core) noteRefusal(refusal *pb.Refusal) {
	c.verdictAwaited = true
	if c.flushAt != Never {
		c.flushAt = 0
	}
	for _, frame := range c.unconfirmed {
		for _, o := range frame.outcomes {
			switch {
			case o.message.FencingToken != refusal.FencingToken || o.message.TaskId != refusal.TaskId:
			case refusal.Reason == pb.Refusal_REASON_STALE_LEASE && o.resent:
				o.verdict = Unknown
			case refusal.Reason == pb.Refusal_REASON_STALE_LEASE:
				o.verdict = Discarded
			case refusal.Reason == pb.Refusal_REASON_INVALID && isCompleted(o.message):
				o.verdict, o.message = Invalid, &pb.TaskOutcome{
					TaskId: refusal.TaskId, FencingToken: refusal.FencingToken, RunDuration: o.message.RunDuration,
					Outcome: failed("invalid outcome", refusal.Message, "").Outcome,
				}
				o.message.GetFailed().Reject = refusal.Permanent
				c.noteFailure(o)
				c.noteEnd(o.run, o.message)
			}
		}
	}
}

// settle ends an outcome with this verdict, unless a refusal has given it another.
func (c *Core) settle(o *outcome, verdict Verdict) {
	switch {
	case !o.ran:
		return
	case o.verdict != 0:
		verdict = o.verdict
	case !o.sent:
		verdict = Discarded
	}
	if completed := isCompleted(o.message); completed && verdict == Discarded {
		c.noteEnd(o.run, nil)
	} else if completed {
		c.noteEnd(o.run, o.message)
	}
	if c.options.OnSettled != nil {
		c.options.OnSettled(o.run, o.message, verdict)
	}
}

// abandonOutcomes settles the outcomes that the broker will never acknowledge.
func (c *Core) abandonOutcomes() {
	for _, frame := range c.unconfirmed {
		c.pending = append(c.pending, frame.outcomes...)
	}
	for _, o := range c.pending {
		c.settle(o, Unknown)
	}
	c.pending, c.unconfirmed, c.flushAt = nil, nil, Never
}
