package durable

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"penstock.internal/penstock/internal/pb"
)

// A gate holds back the outcomes of a replay until the handler has called the steps that preceded them.
type gate struct {
	expected []*pb.Step // by origin; called steps are removed from the front
	expired  bool
	restored bool       // the handler has received a restored error
	suspects []*Failure // the inexact ones
}

func newGate(steps []*pb.Step) gate {
	stored := map[uint32]bool{0: true}
	for _, step := range steps {
		stored[step.Sequence] = true
	}
	// A pending step that followed a forgotten failure may never be called again.
	expected := slices.DeleteFunc(slices.Clone(steps), func(step *pb.Step) bool {
		return step.Origin == nil || !isStarted(step) && !stored[step.Origin.AfterSequence]
	})
	slices.SortStableFunc(expected, func(a, b *pb.Step) int { return cmp.Compare(a.Origin.AfterSequence, b.Origin.AfterSequence) })
	return gate{expected: expected}
}

// uncalled returns a stored step that the handler has not called, or nil.
func (j *Journal) uncalled() *pb.Step {
	for g := &j.gate; len(g.expected) > 0; g.expected = g.expected[1:] {
		if !j.used[g.expected[0].Name] {
			return g.expected[0]
		}
	}
	return nil
}

func (j *Journal) passGate(sequence uint32) (delay time.Duration, open bool) {
	step := j.uncalled()
	if j.gate.expired || step == nil || step.Origin.AfterSequence >= sequence {
		return 0, true
	}
	if delay, settled := j.settle(true); !settled {
		return delay, false
	}
	if j.hadChoice && isStarted(step) && !isMarker(step) && j.isIdle(nil) && j.rerun() {
		return 0, false
	}
	mayArrive := j.team.unmanaged || len(j.team.outside()) > 0 ||
		slices.ContainsFunc(j.open, func(c *Call) bool { return !c.parked && c.isActive() || c.hasDeadline })
	if delay := step.Origin.Delay.AsDuration() + Grace - time.Since(j.history.seenTime); mayArrive && delay > 0 {
		j.team.expireView()
		if j.history.steps[j.markerName()] != nil { // no call announces that the timer has won again
			return min(delay, recheckMax+time.Since(j.history.seenTime)/16), false
		}
		return delay, false
	}
	if !isStarted(step) || step.Name == j.markerName() { // no sign of changed code, so the other steps keep their order
		j.gate.expected = j.gate.expected[1:]
		return 0, false
	}
	if j.gate.restored || j.team.unmanaged {
		j.warnAboutDivergence(step)
	}
	j.gate.expired = true
	return 0, true
}

// skipped returns a step that an earlier run called between an inexact failure and a sequence, and this run has not.
func (j *Journal) skipped(sequence uint32) (*pb.Step, *Failure) {
	if len(j.gate.suspects) == 0 || j.uncalled() == nil {
		return nil, nil
	}
	for _, step := range j.gate.expected {
		after := step.Origin.AfterSequence
		if after > sequence || j.used[step.Name] {
			continue
		}
		for _, failure := range slices.Backward(j.gate.suspects) {
			if after == failure.sequence || after > failure.sequence && isStarted(step) {
				return step, failure
			}
		}
	}
	return nil, nil
}

// checkPath keeps a new step from starting if an inexact failure may have led the replay to another branch.
func (c *Call) checkPath() {
	j, sequence := c.journal, c.origin.AfterSequence
	if step, _ := j.skipped(sequence); step != nil && c.Stored.GetOrigin() == nil {
		j.waitUntil(step.Origin.Delay.AsDuration()+Grace, func() bool {
			step, _ := j.skipped(sequence)
			return step == nil
		})
		j.rejectIfDiverged(sequence)
	}
}

func (j *Journal) rejectIfDiverged(sequence uint32) {
	if step, failure := j.skipped(sequence); step != nil {
		j.Reject(failure.Step, fmt.Sprintf("after this failure, the replay did not call the stored step %q; %s, and retry the workflow", step.Name, failure.advice()))
	}
}
