package durable

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"penstock.internal/penstock/internal/pb"
)

// A gate keeps a replay from having any effect until it has called the stored steps.
type gate struct {
	expected  []*pb.Step // the required steps by position; called ones are removed from the front
	stored    uint32     // the last sequence of earlier runs
	stepsLeft int        // apart from the new steps in flight
}

// position is the last outcome that preceded the call of a step. A step without an origin may follow any of them.
func position(step *pb.Step) uint32 {
	if step.GetOrigin() == nil {
		return math.MaxUint32
	}
	return step.Origin.AfterSequence
}

func newGate(response *pb.ReadStepsResponse) gate {
	// Earlier versions stored a marker when a context deadline had passed before a wait.
	expected := slices.DeleteFunc(slices.Clone(response.Steps), func(step *pb.Step) bool {
		return !step.Required || strings.HasSuffix(step.Name, "/$deadline")
	})
	slices.SortStableFunc(expected, func(a, b *pb.Step) int { return cmp.Compare(position(a), position(b)) })
	return gate{expected, response.History.GetLastSequence(), int(response.History.GetStepsLeft())}
}

// uncalled returns the first required step that the handler has not called, or nil.
func (j *Journal) uncalled() *pb.Step {
	for g := &j.gate; len(g.expected) > 0; g.expected = g.expected[1:] {
		if !j.used[g.expected[0].Name] {
			return g.expected[0]
		}
	}
	return nil
}

// unverifiedMap returns a fan-out whose items may turn out to differ, or nil. It ignores one that a retry of the workflow
// has reopened, once that needs its own turn to read on.
func (j *Journal) unverifiedMap() *Call {
	return j.findCall(func(c *Call) bool { return c.unverified && !c.wantsTurn })
}

// isReplayed reports whether the handler has called all stored steps and received their outcomes.
func (j *Journal) isReplayed() bool {
	return j.uncalled() == nil && j.findCall(func(c *Call) bool {
		sequence := c.step().GetSequence()
		return c.unverified || sequence > 0 && sequence <= j.gate.stored
	}) == nil
}

// AwaitTurn precedes each effect of a step. It returns when the replay is complete and, for a body, when the next attempt
// is due or its context has ended. The next request then makes the failures final that the branch has continued after.
func (c *Call) AwaitTurn() error {
	j := c.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	if c.step() != nil || !j.isReplayed() || !c.isDue(j.now()) {
		c.wantsTurn = true
		err := c.park()
		if c.wantsTurn = false; err != nil {
			return err
		}
	}
	if err := j.stopped(); err != nil {
		return err
	}
	if c.step() == nil && c.Replaces == "" && !c.reserved {
		if j.gate.stepsLeft < c.size() {
			return j.refuse(c.Name, "the task has reached the limit on steps; use Map, or continue in a follow-up task")
		}
		j.gate.stepsLeft, c.reserved = j.gate.stepsLeft-c.size(), true
	}
	if c.ctx.Err() == nil {
		c.handled = j.visibleFailures(c.branch)
	}
	return nil
}

// size is what the step counts for in the step limit.
func (c *Call) size() int { return 1 + len(c.Cases) }

// A moment has the inputs of one decision that can change without the lock.
type moment struct {
	time     time.Time
	draining bool
}

func (j *Journal) now() moment { return moment{time.Now(), j.options.Drain.Err() != nil} }

// isDue reports whether only the replay can delay the call's turn.
func (c *Call) isDue(now moment) bool {
	return !c.isRun() || c.ctx.Err() != nil || !now.draining && !c.retryAt.After(now.time)
}

// resolveMismatch handles a replay that cannot reach a stored step. It stops the workflow, unless a wait was renamed,
// or a fan-out that a retry has reopened must send a page before its iterator can call that step.
func (j *Journal) resolveMismatch(missing *pb.Step) {
	if c := j.findCall(func(c *Call) bool { return c.parked && c.wantsTurn && c.unverified }); c != nil {
		c.release(nil)
		return
	}
	for _, c := range j.open {
		if !c.parked || c.Kind != pb.StepKind_STEP_KIND_SIGNAL || c.Stored != nil || !c.wantsTurn {
			continue
		}
		if at := slices.IndexFunc(j.gate.expected, c.canReplace); at >= 0 {
			c.Replaces = j.gate.expected[at].Name
			j.gate.expected = slices.Delete(j.gate.expected, at, at+1)
			delete(j.history.steps, c.Replaces)
			j.logs.uncalled--
			c.release(nil)
			return
		}
	}
	detail := ""
	if c := j.findCall(func(c *Call) bool { return c.wantsTurn }); c != nil {
		detail = fmt.Sprintf(" (it reached step %q instead)", c.Name)
	}
	j.stopAt(missing, detail)
}

func (c *Call) canReplace(step *pb.Step) bool {
	return step.Kind == c.Kind && step.Type == c.Signal && position(step) == c.origin.AfterSequence && !c.journal.used[step.Name]
}

func (j *Journal) stopAt(missing *pb.Step, detail string) error {
	problem := "the replay did not call this stored step; roll back the code or guard the change with penstock.Patched, and keep clocks, random values and queries inside steps"
	if len(j.failures) > 0 {
		problem += "; a replayed error has only its scalar fields and causes; pass errors that the handler compares with == or a type switch to penstock.RegisterErrors"
	}
	return j.mismatch(missing.Name, problem+detail)
}

// CheckEnd stops the workflow if the handler has ended before a stored step. failure is the text of its error, or nil.
func (j *Journal) CheckEnd(failure *string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, step := range j.gate.expected {
		switch {
		case j.used[step.Name]:
		case failure == nil:
			return j.stopAt(step, " (the handler returned)")
		case step.Origin.GetAfterSequence() <= j.history.seen:
			return j.stopAt(step, " (the handler failed: "+*failure+")")
		}
	}
	return nil
}
