package durable

import "slices"

// A Failure is the error of a step, as the handler received it.
type Failure struct {
	Step      string
	Err       error
	Exhausted bool // the step has used up its own attempts
	Handled   bool // the handler has continued, so the failure is final

	knownTo map[*branch]bool // these branches and their descendants can have acted on it
}

// Fail records the failure that the call is about to return.
func (c *Call) Fail(f *Failure) {
	j := c.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	f.Step, f.Handled = c.Name, c.step().Handled || c.isRun() && !c.IsNew() && c.step().Origin == nil
	j.failures = append(j.failures, f)
	if !f.Handled {
		f.knownTo = map[*branch]bool{c.branch: true}
		j.unhandled = append(j.unhandled, f)
	}
}

// shareFailures tells one branch about the failures that another has received. nil stands for all branches.
func (j *Journal) shareFailures(from, to *branch) {
	for _, f := range j.unhandled {
		if from == nil || f.knownTo[from] {
			f.knownTo[to] = true
		}
	}
}

func (f *Failure) isVisibleTo(b *branch) bool {
	return b != nil && (f.knownTo[b] || f.isVisibleTo(b.parent))
}

func (j *Journal) visibleFailures(b *branch) []*Failure {
	return slices.DeleteFunc(slices.Clone(j.unhandled), func(f *Failure) bool { return !f.isVisibleTo(b) })
}

// failuresBeforeWaits returns the failures after which a branch has called the step that it is in.
func (j *Journal) failuresBeforeWaits() []*Failure {
	return slices.DeleteFunc(slices.Clone(j.unhandled), func(f *Failure) bool {
		return j.findCall(func(c *Call) bool { return f.isVisibleTo(c.branch) }) == nil
	})
}

func (j *Journal) markHandled(failures []*Failure) {
	for _, f := range failures {
		f.Handled, f.knownTo = true, nil
	}
	j.unhandled = slices.DeleteFunc(j.unhandled, func(f *Failure) bool { return f.Handled })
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
