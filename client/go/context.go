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
	base      context.Context // of the worker
	deadline  time.Time       // zero: none
	task      *Task
	start     durable.Start
	failure   error                                 // that the handler returned; guarded by the worker's lock
	lastHook  chan struct{}                         // closed when it has returned; guarded likewise
	journal   atomic.Pointer[durable.Journal]       // nil until the first step
	cleanedUp atomic.Bool                           // the handler did I/O after its suspension
	logged    atomic.Pointer[pb.TaskOutcome_Failed] // the failure that the handler's goroutine has logged
	reports   runReports

	mu     sync.Mutex
	cause  error // why it has ended
	real   context.Context
	cancel context.CancelCauseFunc
	stop   context.CancelFunc
}

func newTaskContext(base context.Context, run *session.Run) *taskContext {
	c := &taskContext{base: base}
	if timeout := run.Delivery.RunTimeout.AsDuration(); timeout > 0 {
		c.deadline = time.Now().Add(timeout)
	}
	return c
}

func (c *taskContext) become() context.Context {
	c.noteUse()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.real == nil {
		c.real, c.cancel = context.WithCancelCause(c.base)
		if c.cause != nil {
			c.cancel(c.cause)
		}
		if !c.deadline.IsZero() {
			c.real, c.stop = context.WithDeadlineCause(c.real, c.deadline, ErrRunTimeout)
		}
	}
	return c.real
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
}

// release ends the context when its handler has returned, and frees what it holds.
func (c *taskContext) release() {
	c.end(context.Canceled)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stop != nil {
		c.stop()
	}
}

func (c *taskContext) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }
func (c *taskContext) Done() <-chan struct{}       { return c.become().Done() }
func (c *taskContext) Err() error                  { return c.become().Err() }
func (c *taskContext) Value(key any) any {
	if key == (taskKey{}) {
		return c.task
	}
	return c.become().Value(key)
}
