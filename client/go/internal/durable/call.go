package durable

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/goroutines"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A Call is one use of a step by the handler, from Begin to End. Only the calling goroutine may use it.
type Call struct {
	Name string
	// Stored is the step as an earlier run left it, or nil.
	Stored *pb.Step

	journal *Journal
	ctx     context.Context
	kind    pb.StepKind
	member  *member
	outer   *Call // the fan-out whose iterator made this call
	origin  *pb.StepOrigin
	handled []*Failure // to list in the next request
	resume  chan error
	began   time.Time
	retryAt time.Time // the end of a backoff

	hasDeadline bool // the handler has put a timeout around the call
	parked      bool
	preparing   bool
	holding     bool
	committed   bool // it has taken a signal, so it can no longer be cancelled
	overdue     bool // its body ignores a cancellation
}

// Begin reserves a step's name. After a success, the caller must call End.
func (j *Journal) Begin(ctx context.Context, name string, kind pb.StepKind, hasDeadline bool) (*Call, error) {
	self := goroutines.Self()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.bodies[self.ID] != nil {
		return nil, j.Reject(name, Nested)
	}
	m := j.join(self)
	if err := j.admit(ctx); err != nil {
		return nil, err
	}
	if j.used[name] {
		return nil, j.Reject(name, "the name is used twice in one run; give each step its own name")
	}
	// The broker would check the name only after the body has run.
	if name == "" || len(name) > 256 || name[0] == '$' || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return nil, j.Reject(name, `a name must have 1 to 256 bytes of UTF-8, without control characters or a leading "$"`)
	}
	// A timer may have been running since this goroutine's own last outcome, so the delay counts from there.
	origin := &pb.StepOrigin{AfterSequence: j.history.seen, Delay: durationpb.New(time.Since(m.resumed))}
	c := &Call{Name: name, journal: j, ctx: ctx, kind: kind, member: m, outer: m.call, origin: origin, resume: make(chan error, 1)}
	c.hasDeadline, c.began = hasDeadline, time.Now()
	j.used[name], j.open, m.call = true, append(j.open, c), c
	j.inFlight.Add(1)
	var err error
	j.unlocked(func() { err = j.load() })
	c.Stored = j.history.steps[name]
	if isStarted(c.Stored) && c.Stored.Kind != kind {
		err = j.Reject(name, "it was stored as a "+shape.EnumText(kind.Descriptor(), c.Stored.Kind.Number())+" step; use a new name for another kind of step")
	}
	if err != nil {
		c.end()
		return nil, err
	}
	c.retryAt = j.history.readTime.Add(c.Stored.GetRetryDelay().AsDuration())
	j.checkUnread(c)
	if c.Stored == nil {
		j.added = append(j.added, name)
	}
	j.logsBeforeStep(c.Stored != nil)
	j.keepOutput()
	j.notify()
	return c, nil
}

// IsNew reports whether the step has yet to be applied.
func (c *Call) IsNew() bool { return !isStarted(c.Stored) }

// HasCalledStep reports whether this run has called a step.
func (j *Journal) HasCalledStep() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.used) > 0
}

// HasOutcome reports whether a step has ended. It requires a successful Begin.
func (j *Journal) HasOutcome(name string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return hasEnded(j.history.steps[name])
}

// Prepare precedes the first effect of a new step. It determines the failures that the handler has continued after, and
// makes them final before a body runs.
func (c *Call) Prepare() error {
	j := c.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	c.awaitCancelledBodies()
	if c.ctx.Err() != nil { // the step will have no effect
		return nil
	}
	c.checkPath()
	c.checkChoice()
	if err := j.Err(); err != nil {
		return err
	}
	c.handled = j.visibleFailures(c.member)
	mayFollowTimer := j.abandoned || len(j.open) > 1 && (j.team.unmanaged || c.member.hasBlocked)
	if c.kind == pb.StepKind_STEP_KIND_RUN && (len(c.handled) > 0 || mayFollowTimer && c.Stored.GetOrigin() == nil) {
		return c.apply(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Start_{Start: &pb.ApplyStepRequest_Start{}}})
	}
	if c.kind == pb.StepKind_STEP_KIND_DEFER { // it has no outcome to order, so it must appear to take no time
		c.hold()
	}
	return nil
}

// waitUntil rechecks a condition for a limited time, and releases the lock meanwhile.
func (j *Journal) waitUntil(limit time.Duration, done func() bool) {
	for start := time.Now(); !done() && j.stopped() == nil && time.Since(start) < limit; {
		j.unlocked(func() { time.Sleep(recheckDelay(start)) })
	}
}

// Apply stores an action and returns the step.
func (c *Call) Apply(request *pb.ApplyStepRequest) (*pb.Step, error) {
	j := c.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := c.apply(request); err != nil {
		return nil, err
	}
	step, run := c.step(), request.GetRun()
	if c.IsNew() && run.GetError() == nil {
		j.progressed.Store(true)
	}
	if run != nil && step.ResultOmitted { // only this run can have stored it
		step.Result, step.FollowUps, step.ResultOmitted = run.Result, run.FollowUps, false
	}
	c.retryAt = time.Now().Add(step.RetryDelay.AsDuration())
	return step, nil
}

func (c *Call) apply(request *pb.ApplyStepRequest) error {
	handled := c.handled
	request.Name, request.Origin, c.handled = c.Name, c.origin, nil
	return c.journal.apply(request, handled)
}

func (c *Call) step() *pb.Step { return c.journal.history.steps[c.Name] }

// Await returns the ended step when it is next in the history. No other outcome is delivered until End.
func (c *Call) Await() (*pb.Step, error) {
	c.journal.mu.Lock()
	defer c.journal.mu.Unlock()
	if err := c.park(); err != nil {
		return nil, err
	}
	return c.step(), c.journal.loadResult(c.step())
}

// AwaitRetry returns when the next attempt of the body is due, or the call's context has ended.
func (c *Call) AwaitRetry() error {
	c.journal.mu.Lock()
	defer c.journal.mu.Unlock()
	if c.step().GetAttempts() == 0 {
		return nil
	}
	return c.park()
}

func (c *Call) park() (err error) {
	j := c.journal
	if err := j.stopped(); err != nil {
		return err
	}
	if j.suspension != nil { // a wait inside the iterator of this fan-out
		return ErrSuspended
	}
	if !c.hasResult() {
		defer context.AfterFunc(c.ctx, j.notify)()
	}
	c.parked = true
	j.notify()
	j.unlocked(func() { err = <-c.resume })
	return err
}

// hasResult reports whether the call's body has ended. The handler receives such an outcome even after a cancellation.
func (c *Call) hasResult() bool { return c.kind == pb.StepKind_STEP_KIND_RUN && hasEnded(c.step()) }

func (c *Call) inBackoff() bool {
	return c.parked && c.kind == pb.StepKind_STEP_KIND_RUN && !c.hasResult()
}

func (c *Call) release(err error) {
	c.parked = false
	c.resume <- err
}

func (c *Call) hold() {
	c.holding = true
	c.journal.holds++
}

// End returns control to the handler. It discards the step's result.
func (c *Call) End() {
	c.journal.mu.Lock()
	defer c.journal.mu.Unlock()
	c.end()
}

func (c *Call) end() {
	j := c.journal
	if c.holding {
		j.holds--
	}
	if step := c.step(); step != nil {
		step.Result, step.FollowUps, step.Results = nil, nil, nil
	}
	j.open = slices.DeleteFunc(j.open, func(other *Call) bool { return other == c })
	c.member.call, c.member.resumed, c.member.hasReturned = c.outer, time.Now(), true
	j.teamChanged()
	j.inFlight.Done()
}
