package durable

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

const followUpsMax, followUpBytesMax = 1000, 1 << 20

// ErrTooManyFollowUps reports that a body has reached one of those limits.
var ErrTooManyFollowUps = errors.New("a step can enqueue at most 1,000 tasks and 1 MiB; for more, use penstock.Map or Client.EnqueueAll")

// A Body is one attempt of a step's code. It has its own goroutine, and its context identifies it.
type Body struct {
	Done chan struct{}

	journal   *Journal
	step      string
	ended     bool
	refused   bool // it has called a step
	followUps []*pb.TaskSpec
	bytes     int
}

type bodyKey struct{ journal *Journal }

// AwaitAttempt returns when the body may start, or its context has ended. It sends start first if that has any content.
func (c *Call) AwaitAttempt(start *pb.ApplyStepRequest_Start) error {
	for {
		if err := c.AwaitTurn(); err != nil {
			return err
		}
		c.detach()
		if c.ctx.Err() != nil || !start.Once && len(start.NamedCosts) == 0 && len(c.handled) == 0 {
			return nil
		}
		step, err := c.Apply(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Start_{Start: start}})
		if err != nil || step.RetryDelay.AsDuration() <= 0 {
			return err
		}
	}
}

// detach takes the lock.
func (c *Call) detach() {
	c.journal.mu.Lock()
	defer c.journal.mu.Unlock()
	c.setHolding(false)
}

// StartBody runs code as a Body.
func (c *Call) StartBody(ctx context.Context, code func(context.Context)) *Body {
	j := c.journal
	if stream := j.host.Output(); stream != nil {
		stream.RestartStep(c.Name)
	}
	b := &Body{Done: make(chan struct{}), journal: j, step: c.Name}
	j.mu.Lock()
	defer j.mu.Unlock()
	c.body, j.bodies[b] = b, true
	go func() {
		defer func() {
			j.mu.Lock()
			defer j.mu.Unlock()
			delete(j.bodies, b)
			j.changed.Broadcast()
			close(b.Done)
		}()
		code(context.WithValue(ctx, bodyKey{j}, b))
	}()
	return b
}

// HasStartedBody reports whether this call has started a body.
func (c *Call) HasStartedBody() bool { return c.body != nil }

// IsInBody reports whether a context is that of a body.
func (j *Journal) IsInBody(ctx context.Context) bool { return ctx.Value(bodyKey{j}) != nil }

// BodyOf returns the body of a context, or nil.
func (j *Journal) BodyOf(ctx context.Context) *Body {
	body, _ := ctx.Value(bodyKey{j}).(*Body)
	return body
}

// End rejects further output and follow-up tasks from a body that has returned or timed out. It returns the tasks so far,
// and whether the body's outcome may be stored.
func (b *Body) End() (followUps []*pb.TaskSpec, valid bool) {
	b.journal.mu.Lock()
	defer b.journal.mu.Unlock()
	b.ended = true
	return b.followUps, !b.refused
}

func (b *Body) checkOpen() error {
	if b.ended {
		return fmt.Errorf("this attempt of step %q has ended; emit, attach and enqueue before its body returns or times out", b.step)
	}
	return nil
}

// RunningBodies returns the bodies that have not returned. After Close, these have outlasted their timeouts.
func (j *Journal) RunningBodies() []*Body {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Collect(maps.Keys(j.bodies))
}

// HasBodyWithFollowUps reports whether a running body has added tasks.
func (j *Journal) HasBodyWithFollowUps() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.findCall(func(c *Call) bool { return c.body != nil && !c.body.ended && len(c.body.followUps) > 0 }) != nil
}

// soleBody returns the body that all running code works for, or nil if no body runs. Otherwise, known is false.
func (j *Journal) soleBody() (_ *Body, known bool) {
	if len(j.bodies) == 1 && j.running == 0 && j.findCall((*Call).isIterating) == nil {
		for b := range j.bodies {
			return b, true
		}
	}
	return nil, len(j.bodies) == 0
}

// callerBody returns the body that the caller works for, or nil. If the context does not identify one, it gives the other
// branches and bodies some time to block or return, and releases the lock meanwhile.
func (j *Journal) callerBody(ctx context.Context) (_ *Body, known bool) {
	if ctx != nil {
		if body, ok := ctx.Value(bodyKey{j}).(*Body); ok {
			return body, true
		}
		if b := j.branchOf(ctx); b.isRunning() {
			return nil, true
		} else if b.call != nil && b.call.body != nil {
			return b.call.body, true
		}
	}
	body, known := j.soleBody()
	if known {
		return body, true
	}
	expired := false
	defer time.AfterFunc(Grace, func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		expired = true
		j.changed.Broadcast()
	}).Stop()
	for ; !known && !expired; body, known = j.soleBody() {
		j.changed.Wait()
	}
	return body, known
}

// CaptureFollowUp keeps a task with the calling body, and reports whether there is one. ctx is nil if the caller has none.
func (j *Journal) CaptureFollowUp(ctx context.Context, spec *pb.TaskSpec) (bool, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	b, known := j.callerBody(ctx)
	if !known {
		return false, errors.New("cannot tell which step this task belongs to; use task.EnqueueContext with the context of the step's body or of the branch")
	}
	if b == nil {
		return false, nil
	}
	if err := b.checkOpen(); err != nil {
		return false, err
	}
	bytes := b.bytes + proto.Size(spec) + taskOverhead
	if len(b.followUps) == followUpsMax || bytes > followUpBytesMax {
		return false, ErrTooManyFollowUps
	}
	b.followUps, b.bytes = append(b.followUps, spec), bytes
	return true, nil
}

// AttachingStep returns the step whose body attaches a file, or "" outside bodies.
func (j *Journal) AttachingStep(ctx context.Context) (string, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	b, known := j.callerBody(ctx)
	if !known {
		return "", j.refuse("(Attach)", "cannot tell which step a file belongs to; pass the context of the step's body or of the branch to Attach")
	}
	if b == nil {
		return "", nil
	}
	if err := b.checkOpen(); err != nil {
		return "", fmt.Errorf("penstock: %w", err)
	}
	return b.step, nil
}
