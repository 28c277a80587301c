package durable

import (
	"context"
	"errors"

	"penstock.internal/penstock/internal/pb"
)

// ErrSuspended is penstock.ErrSuspended.
var ErrSuspended = errors.New("penstock: the task is suspended until a step ends")

// An Ending is how the steps affect the outcome of a run.
type Ending struct {
	// Halt is what all steps have returned since the run was halted. It decides the outcome even if the handler ignores it.
	Halt    error
	Awaited []string // the task is suspended on these steps
	Drained bool     // another worker is to run the next body
	Failure *Failure // the handler returned this failure
}

// halt lets no further step start. Bodies in flight are still stored. The first error counts.
func (j *Journal) halt(err error) error {
	if j.ending.Halt == nil {
		j.ending.Halt = err
		for b := range j.branches {
			j.unwind(b)
		}
		j.polls.interrupt()
		j.notify()
	}
	return j.ending.Halt
}

func (j *Journal) mismatch(step, problem string) error {
	return j.halt(j.host.Stop(pb.StopReason_STOP_REASON_MISMATCH, step, problem))
}

func (j *Journal) refuse(step, problem string) error {
	return j.halt(j.host.Stop(pb.StopReason_STOP_REASON_INVALID_STEP, step, problem))
}

// Refuse stops the workflow at a step that cannot be stored or replayed.
func (j *Journal) Refuse(step, problem string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.refuse(step, problem)
}

// Mismatch stops the workflow at a step that this code cannot continue from. ctx identifies the calling branch.
func (j *Journal) Mismatch(ctx context.Context, step, problem string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	defer j.unwind(j.branchOf(ctx))
	return j.mismatch(step, problem)
}

// FailAttempt halts the run with an error that the handler must not act on, because a replay would not see it again.
func (j *Journal) FailAttempt(err error) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.halt(err)
}

// Halted returns Ending.Halt.
func (j *Journal) Halted() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.ending.Halt
}

// stopped returns why the run cannot continue, or nil.
func (j *Journal) stopped() error {
	switch {
	case j.ending.Halt != nil:
		return j.ending.Halt
	case j.ctx.Err() != nil:
		return context.Cause(j.ctx)
	case j.closed:
		return context.Canceled
	}
	return nil
}

// LateRequest returns the request, without an action, for a step that is stored after the run's context has ended. It
// returns nil if the run was halted, or if another run could not reach that step before it starts a new one.
func (j *Journal) LateRequest(ctx context.Context, name string, isLastRun bool) *pb.ApplyStepRequest {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.ending.Halt != nil || j.uncalled() != nil || j.cut && !isLastRun {
		return nil
	}
	request := &pb.ApplyStepRequest{Name: name, Origin: &pb.StepOrigin{AfterSequence: j.history.seen}}
	j.describeRun(request, j.visibleFailures(j.branchOf(ctx)))
	return request
}

// Close ends the waits and lets the bodies finish. matches reports whether the handler's error includes a given one.
func (j *Journal) Close(matches func(error) bool) Ending {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.closed = true
	j.polls.interrupt()
	j.notify()
	j.ending.Failure = j.returnedFailure(matches)
	j.unlocked(j.inFlight.Wait)
	j.endReplayLogs()
	return j.ending
}
