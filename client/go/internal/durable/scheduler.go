package durable

import (
	"context"
	"math"
	"slices"
	"time"
)

const (
	untilNotified time.Duration = math.MaxInt64
	// A backoff up to this long does not suspend the task.
	shortBackoff = time.Second
	// A branch may keep the steps of others waiting for this long.
	busyMax = 10 * time.Second
)

// schedule is the scheduler's goroutine. It takes the lock.
func (j *Journal) schedule() {
	timer := time.NewTimer(untilNotified)
	defer timer.Stop()
	defer context.AfterFunc(j.options.Drain, j.notify)()
	j.mu.Lock()
	defer j.mu.Unlock()
	for j.stopped() == nil {
		now := j.now()
		delay := j.advance(now)
		for _, c := range j.open {
			if c.isInBackoff(now) {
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

func (j *Journal) findCall(matches func(*Call) bool) *Call {
	if at := slices.IndexFunc(j.open, matches); at >= 0 {
		return j.open[at]
	}
	return nil
}

// advance takes at most one action, and returns when to call it again.
func (j *Journal) advance(now moment) time.Duration {
	parked := j.findCall(func(c *Call) bool { return c.parked })
	if parked == nil || j.holds > 0 {
		return untilNotified
	}
	if j.running > 0 {
		return j.awaitBranches(parked)
	}
	if j.interruptWait() {
		return untilNotified
	}
	next, missing := j.nextOutcome(), j.uncalled()
	switch {
	case next != nil && position(missing) >= next.step().Sequence:
		j.deliver(next)
	case missing.GetOrigin() != nil:
		if j.findCall((*Call).isIterating) == nil { // an iterator may still call it
			j.resolveMismatch(missing)
		}
	// Turns come after the outcomes, because a replayed one may make the handler abandon the step.
	case missing == nil && j.unverifiedMap() == nil && j.grantTurns(now):
	case j.requests == 0:
		return j.awaitBroker(now)
	}
	return untilNotified
}

// awaitBranches limits how long the application's code may delay a parked call.
func (j *Journal) awaitBranches(parked *Call) time.Duration {
	missing, limit := j.uncalled(), busyMax
	overdue := position(missing) <= j.history.seen
	if overdue {
		limit = missing.Origin.Delay.AsDuration() + Grace
	}
	if delay := limit - time.Since(j.movedTime); delay > 0 {
		return delay
	}
	if overdue {
		j.resolveMismatch(missing)
	} else {
		j.refuse(parked.Name, "another branch of Parallel has kept it waiting for 10 s outside any step; move that branch's I/O into a Step, and replace its timers and channels with Select")
	}
	if j.ending.Halt != nil {
		j.dropRunningBranches()
	}
	return untilNotified
}

// interruptWait resumes one parked call that needs no outcome, and reports whether there was one.
func (j *Journal) interruptWait() bool {
	for _, c := range j.open {
		step, cancelled := c.step(), c.ctx.Err() != nil
		inRetry := c.isRun() && step != nil && !hasEnded(step)
		switch {
		case !c.parked || c.committed:
		case c.isWait() && cancelled && c.branch == j.root && !c.wantsTurn && c.scope.Err() == nil:
			j.refuse(c.Name, "a timer or goroutine has cancelled this wait, which a replay cannot repeat"+timeoutRemedy)
			return true
		case c.isWait() && cancelled:
			c.release(context.Cause(c.ctx))
			return true
		case hasEnded(step) && step.Origin == nil:
		case (c.isWait() || inRetry && !cancelled) && c.branch.isDoomed():
			c.branch.abandoned = true
			c.release(ErrSuspended)
			return true
		}
	}
	return false
}

// nextOutcome returns the open call that comes first in the known history, or nil.
func (j *Journal) nextOutcome() (next *Call) {
	lowest := j.history.known + 1
	for _, c := range j.open {
		if sequence := c.step().GetSequence(); sequence > 0 && sequence < lowest && c.isInnermost() && !c.wantsTurn {
			next, lowest = c, sequence
		}
	}
	return next
}

func (j *Journal) deliver(c *Call) {
	if !c.parked {
		return
	}
	sequence := c.step().Sequence
	j.logsBeforeOutcome(sequence)
	j.history.seen, j.history.seenTime = max(j.history.seen, sequence), time.Now()
	c.release(nil)
}

func (j *Journal) grantTurns(now moment) (granted bool) {
	for _, c := range j.open {
		if c.parked && c.wantsTurn && c.isDue(now) {
			c.release(nil)
			granted = true
		}
	}
	return granted
}

func (c *Call) isInBackoff(now moment) bool {
	return c.parked && c.wantsTurn && c.retryAt.After(now.time)
}

// isActive reports whether a call will make progress without an event at the broker. A suspension would discard the
// deadline of a call.
func (c *Call) isActive(now moment) bool {
	if !c.parked {
		return c.isInnermost()
	}
	return hasEnded(c.step()) || c.isInBackoff(now) && !now.draining && (c.timeout == ownDeadline || c.retryAt.Sub(now.time) <= shortBackoff)
}
