package durable

import (
	"context"
	"math"
	"slices"
	"time"

	"penstock.internal/penstock/internal/pb"
)

const (
	untilNotified time.Duration = math.MaxInt64
	recheckMax                  = 50 * time.Millisecond
	// A backoff up to this long does not suspend the task.
	shortBackoff = time.Second
)

// recheckDelay grows with the time that a condition has been false.
func recheckDelay(since time.Time) time.Duration {
	return min(time.Since(since)/2+50*time.Microsecond, recheckMax)
}

// schedule is the scheduler's goroutine. It takes the lock.
func (j *Journal) schedule() {
	timer := time.NewTimer(untilNotified)
	defer timer.Stop()
	j.mu.Lock()
	defer j.mu.Unlock()
	for j.stopped() == nil {
		before := time.Now()
		delay := j.advance()
		for _, c := range j.open {
			if c.inBackoff() && c.retryAt.After(before) {
				delay = min(delay, time.Until(c.retryAt))
			}
		}
		timer.Reset(delay)
		j.unlocked(func() {
			select {
			case <-j.wake:
			case <-timer.C:
			case <-j.ctx.Done():
			}
		})
	}
	for _, c := range j.open {
		if c.parked {
			c.release(j.stopped())
		}
	}
}

// advance takes at most one action, and returns when to call it again.
func (j *Journal) advance() time.Duration {
	if j.suspension != nil {
		return j.watchSuspension()
	}
	if j.interruptWaits() || j.holds > 0 {
		return untilNotified
	}
	if j.polls.stray != nil {
		return j.checkStraySignal()
	}
	if next := j.nextOutcome(); next != nil {
		return j.deliver(next)
	}
	// Retries come after the outcomes, because a replayed one may make the handler abandon the step.
	if at := slices.IndexFunc(j.open, func(c *Call) bool { return c.inBackoff() && time.Until(c.retryAt) <= 0 }); at >= 0 {
		delay, settled := j.settle(false)
		if settled {
			j.open[at].release(nil)
		}
		return delay
	}
	if j.requests > 0 || slices.ContainsFunc(j.open, (*Call).isArriving) || !slices.ContainsFunc(j.open, func(c *Call) bool { return c.parked }) {
		return j.watchRace()
	}
	if delay, settled := j.settle(j.start.Profile.mayUseGoroutines()); !settled {
		return delay
	}
	if delay, open := j.passGate(j.history.known + 1); !open {
		return delay
	}
	patience := j.patience() // first, because more waits count as used as time passes
	waits := j.usedWaits()
	if j.needsPoll(waits) {
		return j.poll(waits)
	}
	if patience <= 0 {
		if !j.storeLostRace() {
			j.suspend(waits)
		}
		return 0
	}
	if delay := j.untilPeriodicPoll(); delay > 0 {
		j.team.expireView()
		return min(delay, patience)
	}
	return j.poll(waits)
}

// interruptWaits resumes the parked calls that need no outcome, and reports whether any such call has yet to return.
func (j *Journal) interruptWaits() (returning bool) {
	for _, c := range j.open {
		switch {
		case !c.parked || c.committed || c.hasResult():
			continue
		case c.inBackoff() && c.ctx.Err() != nil:
			c.release(nil)
			continue
		case c.ctx.Err() != nil:
			c.release(context.Cause(c.ctx))
		case hasEnded(c.step()) && c.step().Origin == nil:
			continue
		case branchOf(c.ctx, j).abandon():
			c.release(ErrSuspended)
		default:
			continue
		}
		c.hold()
		j.abandoned, returning = true, true
	}
	return returning
}

// nextOutcome returns the open call that comes first in the known history, or nil.
func (j *Journal) nextOutcome() (next *Call) {
	lowest := j.history.known + 1
	for _, c := range j.open {
		if sequence := c.step().GetSequence(); sequence > 0 && sequence < lowest && c.member.call == c {
			next, lowest = c, sequence
		}
	}
	return next
}

func (j *Journal) deliver(c *Call) time.Duration {
	if !c.parked {
		return untilNotified
	}
	step := c.step()
	completed := step.State == pb.StepState_STEP_STATE_COMPLETED
	if !completed || !c.hasResult() || c.member != j.team.lastServed || len(j.team.race.receivers) > 0 {
		if delay, settled := j.settleForOutcome(completed); !settled {
			return delay
		}
	}
	if delay, open := j.passGate(step.Sequence); !open {
		return delay
	}
	if delay := j.replayDelay(c); delay > 0 {
		j.team.expireView()
		return delay
	}
	if j.storeLostRace() {
		return 0
	}
	j.checkTimers(c)
	j.noteUnread(c)
	j.logsBeforeOutcome(step.Sequence)
	j.noteWinner(c)
	j.history.seen, j.history.seenTime = max(j.history.seen, step.Sequence), time.Now()
	j.team.lastServed = c.member
	c.hold()
	c.release(nil)
	return untilNotified
}

// isArriving reports whether a call is about to wait for a signal, so that a poll would wrongly leave it out.
func (c *Call) isArriving() bool {
	return c.takesSignals() && !c.parked && !c.preparing && c.member.call == c
}

// isActive reports whether a call will make progress without an event at the broker.
func (c *Call) isActive() bool {
	if !c.parked {
		return c.member.call == c
	}
	return hasEnded(c.step()) || c.inBackoff() && time.Until(c.retryAt) <= shortBackoff
}
