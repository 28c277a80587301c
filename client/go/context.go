package penstock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

// A taskContext is that of a handler. It becomes a real one when somebody asks it for more than its task and deadline:
// many handlers are over before.
type taskContext struct {
	base      context.Context           // of the worker; it never ends
	deadline  time.Time                 // zero: none
	restarted atomic.Pointer[time.Time] // the deadline after the last stored step
	task      *Task
	failure   error                                 // that the handler returned; guarded by the worker's lock
	lastHook  chan struct{}                         // closed when it has returned; guarded likewise
	journal   atomic.Pointer[durable.Journal]       // nil until the first step
	logged    atomic.Pointer[pb.TaskOutcome_Failed] // the failure that the handler's goroutine has logged
	start     time.Time
	reports   runReports

	mu     sync.Mutex
	cause  error // why it has ended
	real   context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func newTaskContext(base context.Context, run *session.Run) *taskContext {
	c := &taskContext{base: base}
	if timeout := run.Delivery.RunTimeout.AsDuration(); timeout > 0 {
		c.deadline = time.Now().Add(timeout)
	}
	return c
}

func (c *taskContext) become() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.real != nil {
		return c.real
	}
	deadline, limited := c.Deadline()
	if !limited || c.cause != nil {
		if c.real, c.cancel = context.WithCancelCause(c.base); c.cause != nil {
			c.cancel(c.cause)
		}
		return c.real
	}
	parent := &expiry{Context: c.base, done: make(chan struct{})}
	c.real, c.cancel = context.WithCancelCause(parent)
	if left := time.Until(deadline); left > 0 {
		c.timer = time.AfterFunc(left, parent.expire)
	} else {
		parent.expire()
	}
	return c.real
}

// restart moves the deadline, unless it has passed.
func (c *taskContext) restart(timeout time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.real != nil && (c.timer == nil || !c.timer.Stop()) {
		return
	}
	c.restarted.Store(new(time.Now().Add(timeout)))
	if c.timer != nil {
		c.timer.Reset(timeout)
	}
}

// end ends the context. The first cause counts.
func (c *taskContext) end(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cause == nil {
		c.cause = cause
	}
	if c.cancel != nil {
		c.cancel(cause)
	}
	if c.timer != nil {
		c.timer.Stop()
	}
}

func (c *taskContext) Deadline() (time.Time, bool) {
	if restarted := c.restarted.Load(); restarted != nil {
		return *restarted, true
	}
	return c.deadline, !c.deadline.IsZero()
}

func (c *taskContext) Done() <-chan struct{} { return c.become().Done() }
func (c *taskContext) Err() error            { return c.become().Err() }
func (c *taskContext) Value(key any) any {
	if key == (taskKey{}) {
		return c.task
	}
	return c.become().Value(key)
}

// An expiry is a context that ends on demand as if its deadline had passed, which no standard context can. It has one child.
type expiry struct {
	context.Context
	done        chan struct{}
	cancelChild func()
}

// expired has the error and the cause of a run timeout.
var expired = func() context.Context {
	ctx, cancel := context.WithDeadlineCause(context.Background(), time.Unix(0, 0), ErrRunTimeout)
	defer cancel()
	return ctx
}()

func (e *expiry) expire() {
	close(e.done)
	e.cancelChild()
}

// AfterFunc is how package context registers the child.
func (e *expiry) AfterFunc(cancelChild func()) (stop func() bool) {
	e.cancelChild = cancelChild
	return func() bool { return false }
}

func (e *expiry) Done() <-chan struct{} { return e.done }

func (e *expiry) Err() error {
	select {
	case <-e.done:
		return expired.Err()
	default:
		return nil
	}
}

func (e *expiry) Value(key any) any {
	if cause := expired.Value(key); cause != nil && e.Err() != nil {
		return cause
	}
	return e.Context.Value(key)
}
