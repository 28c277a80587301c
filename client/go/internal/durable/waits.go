package durable

import (
	"context"
	"slices"
	"time"

	"penstock.internal/penstock/internal/pb"
)

// pollState describes the last poll.
type pollState struct {
	time    time.Time
	seen    uint32
	applied int
	waits   []string
	held    bool               // the broker has held it in vain, and no call has resumed since
	cancel  context.CancelFunc // ends a held poll
}

func (p *pollState) interrupt() {
	if p.cancel != nil {
		p.cancel()
	}
}

func (c *Call) takesSignals() bool {
	return c.Kind == pb.StepKind_STEP_KIND_SIGNAL || c.Kind == pb.StepKind_STEP_KIND_SELECT
}

// awaitBroker polls or suspends when no call can resume. It returns the scheduler's next delay.
func (j *Journal) awaitBroker(now moment) time.Duration {
	var waits, signalWaits []string
	for _, c := range j.open {
		if c.parked && !hasEnded(c.step()) && (!c.wantsTurn || c.isInBackoff(now)) {
			if waits = append(waits, c.Name); c.takesSignals() {
				signalWaits = append(signalWaits, c.Name)
			}
		}
	}
	switch {
	case j.needsPoll(signalWaits):
		j.poll(j.ctx, &pb.ApplyStepRequest_Poll{Waits: signalWaits}, nil)
	case j.findCall(func(c *Call) bool { return c.isActive(now) }) != nil:
		if j.findCall(func(c *Call) bool { return c.parked && !c.wantsTurn }) == nil {
			return untilNotified
		}
		if delay := j.untilPeriodicPoll(); delay > 0 {
			return delay
		}
		j.poll(j.ctx, &pb.ApplyStepRequest_Poll{Waits: signalWaits}, nil)
	case j.uncalled() != nil:
		j.resolveMismatch(j.uncalled())
	case j.unverifiedMap() != nil:
		j.mismatch(j.unverifiedMap().Name, itemsChanged)
	case j.history.canHold && j.options.MayHold && !j.polls.held && !now.draining:
		j.hold(waits)
	default:
		j.suspend(waits, now)
	}
	return 0
}

func (j *Journal) needsPoll(waits []string) bool {
	h, last := &j.history, &j.polls
	if !last.time.IsZero() && last.seen == h.known && last.applied == h.applied && slices.Equal(last.waits, waits) {
		return false
	}
	return h.known < h.last || h.signal || j.findCall(func(c *Call) bool { return c.parked && hasEnded(c.step()) }) != nil
}

// untilPeriodicPoll spaces the polls of a handler that waits but cannot be suspended.
func (j *Journal) untilPeriodicPoll() time.Duration {
	quiet := max(j.polls.time.Sub(j.history.seenTime), 0)
	return time.Until(j.history.seenTime.Add(quiet + min(quiet+50*time.Millisecond, time.Second)))
}

// poll releases the lock meanwhile.
func (j *Journal) poll(ctx context.Context, poll *pb.ApplyStepRequest_Poll, handled []*Failure) {
	h, last := &j.history, &j.polls
	poll.Seen = h.known
	if !poll.Hold {
		last.seen, last.applied, last.waits, h.signal = h.known, h.applied, poll.Waits, false
	}
	// An error has either halted the run or interrupted a held poll.
	if j.apply(ctx, &pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Poll_{Poll: poll}}, handled) == nil {
		for _, c := range j.open {
			c.committed = c.committed || c.takesSignals() && c.step().GetSequence() == poll.Seen+1
		}
	}
	last.time = time.Now()
}

// hold lets the broker keep the run alive through a short wait. It leaves half of the time until the run's deadline.
func (j *Journal) hold(waits []string) {
	limit := untilNotified
	if deadline, ok := j.open[0].ctx.Deadline(); ok {
		limit = time.Until(deadline) / 2
	}
	ctx, cancel := context.WithTimeout(j.ctx, limit)
	defer cancel()
	defer context.AfterFunc(j.options.Drain, cancel)()
	known := j.history.known
	j.polls.cancel = cancel
	j.poll(ctx, &pb.ApplyStepRequest_Poll{Waits: waits, Hold: true}, j.failuresBeforeWaits())
	j.polls.held = j.history.known == known
}

// suspend halts the run. If a drain has kept a body from starting, the task is released instead.
func (j *Journal) suspend(waits []string, now moment) {
	if handled := j.failuresBeforeWaits(); len(handled) > 0 {
		j.poll(j.ctx, &pb.ApplyStepRequest_Poll{}, handled)
		return
	}
	j.logsBeforeSuspension()
	j.keepOutput()
	j.ending.Drained = j.findCall(func(c *Call) bool { return c.wantsTurn && !c.isInBackoff(now) }) != nil
	j.ending.Awaited = waits
	j.halt(ErrSuspended)
}
