package durable

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

const (
	invalidName   = `a name must have 1 to 256 bytes of UTF-8, without control characters or a leading "$"`
	timeoutRemedy = "; use Select with After, or SignalOptions.Timeout"
)

func isValidName(name string) bool {
	return name != "" && len(name) <= 256 && name[0] != '$' && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// A Spec is a step as the handler calls it.
type Spec struct {
	Name   string
	Kind   pb.StepKind
	Signal string          // of a wait for one
	Cases  []*pb.Step_Case // of a select; only signals have a type
}

// A Call is one use of a step by the handler, from Begin to End. Only the calling goroutine may use it.
//
// At any time it is holding, parked or detached. No other call resumes while it is holding, so it appears to take no time.
// It is detached while it runs a body or reads the items of a fan-out.
type Call struct {
	Spec
	// Stored is the step as an earlier run left it, or nil.
	Stored *pb.Step
	// Replaces is the stored wait that this one takes over. AwaitTurn may set it.
	Replaces string

	journal *Journal
	ctx     context.Context
	scope   *Scope
	timeout timeout
	leave   func() // as Scope.inspect returns it
	branch  *branch
	outer   *Call // the fan-out whose iterator made this call
	body    *Body // the last attempt
	origin  *pb.StepOrigin
	handled []*Failure // to list in the next request
	resume  chan error
	retryAt time.Time // the end of a backoff, or of the wait for a cost

	holding    bool
	parked     bool
	wantsTurn  bool // it is parked before an effect, and not for its outcome
	reserved   bool // the step limit has counted it
	unverified bool // a stored fan-out whose items have yet to be compared
	sending    bool // a fan-out that has had its turn
	committed  bool // it has taken a signal, so it can no longer be cancelled
	delivered  bool
}

// Begin reserves a step's name and compares the step with the stored one. After a success, the caller must call End.
func (j *Journal) Begin(ctx context.Context, spec Spec) (*Call, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if body, nested := ctx.Value(bodyKey{j}).(*Body); nested {
		body.refused = true
		return nil, j.refuse(spec.Name, misplaced)
	}
	b := j.branchOf(ctx)
	if err := j.enter(b, spec.Name); err != nil {
		j.cut = j.cut || spec.Kind != pb.StepKind_STEP_KIND_DEFER
		return nil, err
	}
	origin := &pb.StepOrigin{AfterSequence: j.history.seen, Delay: durationpb.New(time.Since(j.history.seenTime))}
	c := &Call{Spec: spec, journal: j, ctx: ctx, scope: j.scopeOf(ctx), branch: b, outer: b.call, origin: origin, resume: make(chan error, 1)}
	c.timeout, c.leave = c.scope.inspect(ctx)
	c.setHolding(true)
	j.open = append(j.open, c)
	j.move(b, func() { b.call = c })
	j.inFlight.Add(1)
	var err error
	if j.unlocked(func() { err = j.load() }); err == nil {
		c.Stored = j.history.steps[c.Name]
		err = c.check()
	}
	if err != nil {
		c.end()
		return nil, err
	}
	j.used[c.Name], j.lastUsed = true, c.Name
	c.retryAt = j.history.readTime.Add(c.Stored.GetRetryDelay().AsDuration())
	c.unverified = c.Kind == pb.StepKind_STEP_KIND_MAP && !c.IsNew()
	j.logsBeforeStep(c.Stored != nil)
	j.keepOutput()
	return c, nil
}

// check does what the broker would do only after a body has run, or not at all.
func (c *Call) check() error {
	const remedy = "; roll back the code, or guard the change with penstock.Patched"
	j, stored := c.journal, c.Stored
	running := stored.GetState() == pb.StepState_STEP_STATE_RUNNING
	switch {
	case j.used[c.Name]:
		return j.refuse(c.Name, "the name is used twice in one run; give each step its own name")
	case !isValidName(c.Name):
		return j.refuse(c.Name, invalidName)
	case c.timeout == ownDeadline && c.isWait() && !hasEnded(stored):
		return j.refuse(c.Name, "a context deadline cannot limit a wait, because it does not survive a suspension"+timeoutRemedy)
	case c.timeout == hiddenTimeout && c.isWait() && !hasEnded(stored):
		return j.refuse(c.Name, "its context may have a timeout beyond the run timeout, which would never expire; pass the context of the handler or branch unchanged"+timeoutRemedy)
	case stored == nil:
	case stored.Kind != c.Kind:
		return j.mismatch(c.Name, "it was stored as a "+shape.EnumText(c.Kind.Descriptor(), stored.Kind.Number())+" step"+remedy)
	case running && c.Kind == pb.StepKind_STEP_KIND_SIGNAL && stored.Type != c.Signal:
		return j.mismatch(c.Name, "the stored step waits for the signal "+stored.Type+remedy)
	case running && !sameCases(stored.Cases, c.Cases):
		return j.mismatch(c.Name, "the stored select has other cases"+remedy)
	case stored.Winner != "" && !slices.ContainsFunc(c.Cases, func(one *pb.Step_Case) bool { return one.Name == stored.Winner }):
		return j.mismatch(c.Name, "the stored winner "+stored.Winner+" is not among its cases"+remedy)
	}
	return nil
}

func sameCases(stored, called []*pb.Step_Case) bool {
	return len(stored) == len(called) && !slices.ContainsFunc(stored, func(a *pb.Step_Case) bool {
		return !slices.ContainsFunc(called, func(b *pb.Step_Case) bool {
			return a.Name == b.Name && a.Kind == b.Kind && (a.Kind != pb.StepKind_STEP_KIND_SIGNAL || a.Type == b.Type)
		})
	})
}

// IsNew reports whether the step has yet to be applied.
func (c *Call) IsNew() bool { return !isStarted(c.Stored) }

// HasCalledStep reports whether this run has called a step.
func (j *Journal) HasCalledStep() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.used) > 0
}

// LastStep returns the step that this run has called last, if any, and whether all stored steps are bodies.
func (j *Journal) LastStep() (name string, onlyRuns bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, step := range j.history.steps {
		if step.Kind != pb.StepKind_STEP_KIND_RUN {
			return j.lastUsed, false
		}
	}
	return j.lastUsed, true
}

// Apply stores an action and returns the step.
func (c *Call) Apply(request *pb.ApplyStepRequest) (*pb.Step, error) {
	j := c.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	handled := c.handled
	request.Name, request.Origin, c.handled = c.Name, c.origin, nil
	if err := j.apply(j.ctx, request, handled); err != nil {
		return nil, err
	}
	step, run := c.step(), request.GetRun()
	if c.IsNew() && c.Replaces == "" && request.GetStart() == nil && run.GetError() == nil {
		j.progressed.Store(true)
	}
	if run != nil && step.ResultOmitted { // only this run can have stored it
		step.Result, step.FollowUps, step.ResultOmitted = run.Result, run.FollowUps, false
	}
	c.retryAt = time.Now().Add(step.RetryDelay.AsDuration())
	return step, nil
}

func (c *Call) step() *pb.Step { return c.journal.history.steps[c.Name] }

// Await returns the ended step when it is next in the history. No other outcome is delivered until End.
func (c *Call) Await() (*pb.Step, error) {
	c.journal.mu.Lock()
	defer c.journal.mu.Unlock()
	if err := c.park(); err != nil {
		return nil, err
	}
	c.delivered = true
	return c.step(), c.journal.loadResult(c.step())
}

func (c *Call) park() (err error) {
	j := c.journal
	if err := j.stopped(); err != nil {
		return err
	}
	if !c.hasResult() {
		defer context.AfterFunc(c.ctx, j.notify)()
	}
	c.parked = true
	c.setHolding(false)
	j.unlocked(func() { err = <-c.resume })
	return err
}

func (c *Call) release(err error) {
	c.parked, c.journal.polls.held = false, false
	c.setHolding(true)
	c.resume <- err
}

func (c *Call) setHolding(holding bool) {
	j := c.journal
	if c.holding {
		j.holds--
	}
	if c.holding = holding; holding {
		j.holds++
		return
	}
	j.movedTime = time.Now()
	j.notify()
}

func (c *Call) isRun() bool { return c.Kind == pb.StepKind_STEP_KIND_RUN }

func (c *Call) isWait() bool { return !c.isRun() && c.Kind != pb.StepKind_STEP_KIND_DEFER }

// hasResult reports whether the call's body has ended. The handler receives such an outcome even after a cancellation.
func (c *Call) hasResult() bool { return c.isRun() && hasEnded(c.step()) }

// isInnermost is false for a fan-out whose iterator is in a step or in Parallel.
func (c *Call) isInnermost() bool { return c.branch.call == c && !c.branch.forked }

func (c *Call) isIterating() bool {
	return c.Kind == pb.StepKind_STEP_KIND_MAP && c.isInnermost() && !c.holding && !c.parked
}

// End returns control to the handler. It discards the step's result.
func (c *Call) End() {
	c.journal.mu.Lock()
	defer c.journal.mu.Unlock()
	c.end()
}

func (c *Call) end() {
	j := c.journal
	if step := c.step(); step != nil {
		step.Result, step.FollowUps, step.Results = nil, nil, nil
	} else if c.reserved {
		j.gate.stepsLeft += c.size()
	}
	if c.ctx.Err() != nil { // another branch may have cancelled it because of a failure
		j.shareFailures(nil, c.branch)
	}
	j.cut = j.cut || !c.delivered && c.Kind != pb.StepKind_STEP_KIND_DEFER && j.ctx.Err() != nil
	j.open = slices.DeleteFunc(j.open, func(other *Call) bool { return other == c })
	c.leave()
	c.setHolding(false)
	j.move(c.branch, func() { c.branch.call = c.outer })
	j.unwind(c.branch)
	j.inFlight.Done()
}
