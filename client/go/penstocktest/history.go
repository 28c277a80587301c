package penstocktest

import (
	"cmp"
	"slices"
	"strings"

	"penstock.internal/penstock/internal/pb"
)

func (j *journal) history() *pb.StepHistory {
	return &pb.StepHistory{LastSequence: j.sequence, SignalAvailable: slices.ContainsFunc(j.steps, j.hasSignal), StepsLeft: uint32(stepsMax - len(j.steps))}
}

// workerSteps returns the steps from a sequence on, without the cases of selects.
func (j *journal) workerSteps(from uint32) (steps []*pb.Step) {
	for _, one := range j.steps {
		if one.owner == nil && one.Sequence >= from {
			one.Required = one.State != stepPending
			steps = append(steps, one.Step)
		}
	}
	return steps
}

// firstStep returns the first step that a replay must call, if any.
func (j *journal) firstStep() string {
	if at := slices.IndexFunc(j.steps, func(one *step) bool { return one.State != stepPending }); at >= 0 {
		return j.steps[at].Name
	}
	return ""
}

// forgetFailures lets the next run repeat the bodies whose failures are not final, except those that start only once.
func (j *journal) forgetFailures() {
	for _, one := range j.steps {
		if one.Kind == pb.StepKind_STEP_KIND_RUN && one.State == stepFailed && !one.Handled && !one.exhausted {
			one.State, one.Sequence = stepPending, 0
		}
		if one.once {
			one.State, one.Result, one.Error = stepFailed, nil, &pb.TaskError{Type: "interrupted"}
			one.once, one.exhausted, one.Attempts = false, true, 1
		}
	}
}

func (s *step) accepts(signal *pb.SignalTaskRequest) bool {
	return s.Kind == pb.StepKind_STEP_KIND_SIGNAL && s.State == stepRunning && s.Type == signal.Name
}

// wait returns the step that the handler waits for.
func (s *step) wait() *step { return cmp.Or(s.owner, s) }

// hasSignal reports whether an unread signal could end a step or its select.
func (j *journal) hasSignal(one *step) bool {
	return len(j.signals) > 0 && slices.ContainsFunc(j.steps, func(other *step) bool {
		return other.wait() == one.wait() && slices.ContainsFunc(j.signals, other.accepts)
	})
}

// offerSignal gives the oldest matching signal to the first of the waits that accepts it.
func (s *store) offerSignal(t *task, waits []string) {
	for at, signal := range t.signals {
		for _, name := range waits {
			for _, one := range t.steps {
				if one.wait().Name == name && one.accepts(signal) {
					one.State, one.Result = stepCompleted, signal.Value
					t.signals = slices.Delete(t.signals, at, at+1)
					s.recordEnd(t, one)
					return
				}
			}
		}
	}
}

// recordEnd appends an ended step, or the select that it wins, to the history.
func (s *store) recordEnd(t *task, one *step) {
	wait := one.wait()
	if one.State == stepPending || one.State == stepRunning || wait.Sequence > 0 {
		return
	}
	t.sequence++
	wait.Sequence = t.sequence
	if wait == one {
		return
	}
	wait.Winner = strings.TrimPrefix(one.Name, wait.Name+"/")
	wait.State, wait.Result, wait.Error, wait.TaskId = one.State, one.Result, one.Error, one.TaskId
	for _, other := range t.steps {
		if other.owner == wait {
			s.cancelStep(other)
		}
	}
}

// updateSteps ends the steps whose signal, time or children have come, and wakes the task if it waits for one of them.
func (s *store) updateSteps(t *task) {
	var due []*step
	for _, one := range t.steps {
		switch {
		case one.State != stepRunning || t.hasSignal(one):
		case one.wake != nil && *one.wake <= s.advanced:
			due = append(due, one)
		case one.Sealed:
			one.join()
		}
		s.recordEnd(t, one)
	}
	slices.SortStableFunc(due, func(a, b *step) int { return cmp.Compare(*a.wake, *b.wake) })
	for _, one := range due {
		if one.State == stepRunning {
			one.State, one.TimedOut = stepCompleted, one.Kind == pb.StepKind_STEP_KIND_SIGNAL
			s.recordEnd(t, one)
		}
	}
	ended := func(name string) bool { return t.step(name).State != stepRunning }
	if !slices.ContainsFunc(t.awaited, ended) {
		s.offerSignal(t, t.awaited)
	}
	if slices.ContainsFunc(t.awaited, ended) {
		t.State, t.awaited = pb.TaskState_TASK_STATE_AVAILABLE, nil
	}
}
