package durable

import (
	"slices"

	"penstock.internal/penstock/internal/goroutines"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

// A Failure is the error of a step, as the handler received it.
type Failure struct {
	Step      string
	Err       error
	Inexact   string // the part of Err that a replay cannot restore exactly
	Exhausted bool   // the step has used up its own attempts
	Handled   bool   // the handler has continued, so the failure is final

	sequence uint32
	owner    *member
	visible  map[*member]bool // whether a member can have learned of it; later members are like their parents
	limited  bool             // the owner's parent was waiting to start more goroutines
}

func (f *Failure) advice() string {
	return "a replay cannot restore " + f.Inexact + " for ==, type assertions or its own methods; pass it to penstock.RegisterErrors"
}

// Fail records the failure that the call is about to return.
func (c *Call) Fail(f *Failure) {
	j := c.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	step, restored := c.step(), c.kind == pb.StepKind_STEP_KIND_RUN && !c.IsNew()
	f.Step, f.sequence, f.owner = c.Name, step.Sequence, c.member
	f.Handled = step.Handled || restored && step.Origin == nil
	j.failures = append(j.failures, f)
	j.gate.restored = j.gate.restored || restored
	if restored && f.Inexact != "" {
		j.gate.suspects = append(j.gate.suspects, f)
	}
	if f.Handled {
		return
	}
	f.visible = map[*member]bool{}
	for _, m := range j.team.members {
		if !m.exited {
			// A goroutine that started after a cancellation waits in its first step for this failure.
			successor := c.ctx.Err() != nil && !m.hasReturned && m.call != nil && m.call.preparing
			f.visible[m] = m.state == goroutines.Receiving || successor
		}
	}
	for m := c.member; m != nil; m = m.parent {
		f.visible[m] = true
	}
	f.limited = c.member.parent != nil && c.member.parent.state == goroutines.Sending
	j.unhandled = append(j.unhandled, f)
}

// isVisibleTo reports whether a member can have acted on the failure. A sibling that only runs its own steps cannot.
func (f *Failure) isVisibleTo(m *member) bool {
	for outer := f.owner; outer != nil && outer.exited; outer = outer.parent {
		if outer.recovered {
			return true
		}
	}
	for ; ; m = m.parent {
		if visible, known := f.visible[m]; known {
			return visible
		}
		if f.limited && m.parent == f.owner.parent && m.firstSite == f.owner.firstSite {
			return false
		}
	}
}

func (j *Journal) visibleFailures(m *member) []*Failure {
	return slices.DeleteFunc(slices.Clone(j.unhandled), func(f *Failure) bool { return !f.isVisibleTo(m) })
}

func (j *Journal) markHandled(failures []*Failure) {
	for _, f := range failures {
		if !f.Handled && f.Inexact != "" {
			j.host.Warn(warning.InexactError, f.Step, f.advice())
		}
		f.Handled, f.visible = true, nil
	}
	j.unhandled = slices.DeleteFunc(j.unhandled, func(f *Failure) bool { return f.Handled })
}

// awaitCancelledBodies lets the bodies that the handler has cancelled store their failures before this step starts.
func (c *Call) awaitCancelledBodies() {
	j := c.journal
	if len(j.visibleFailures(c.member)) < len(j.unhandled) {
		return // the failure of an unrelated branch has cancelled them
	}
	cancelled := func(other *Call) bool {
		return other != c && other.kind == pb.StepKind_STEP_KIND_RUN && !other.overdue && !other.preparing && other.ctx.Err() != nil
	}
	c.preparing = true
	j.waitUntil(Grace, func() bool { return c.ctx.Err() != nil || !slices.ContainsFunc(j.open, cancelled) })
	if c.preparing = false; c.ctx.Err() != nil {
		return
	}
	for _, other := range j.open {
		other.overdue = other.overdue || cancelled(other)
	}
}

// returnedFailure prefers an unhandled failure, such as that of a compensation, which a retry may fix.
func (j *Journal) returnedFailure(matches func(error) bool) *Failure {
	for _, f := range slices.Backward(j.unhandled) {
		if matches(f.Err) {
			return f
		}
	}
	for _, f := range j.failures {
		if matches(f.Err) {
			return f
		}
	}
	return nil
}
