package durable

import (
	"context"
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/goroutines"
	"penstock.internal/penstock/internal/pb"
)

// Nested is the problem of a step inside a body.
const Nested = "steps cannot be nested; move it out of the other step's body"

const followUpsMax, followUpBytesMax = 1000, 1 << 20

// ErrTooManyFollowUps reports that a body has reached one of those limits.
var ErrTooManyFollowUps = errors.New("a step can enqueue at most 1,000 tasks and 1 MiB; use Map or a Client")

// A Body is one attempt of a step's code. It has its own goroutine, which identifies its log lines and follow-up tasks.
type Body struct {
	Done chan struct{}

	journal   *Journal
	step      string
	ended     bool
	followUps []*pb.TaskSpec
	bytes     int
}

// StartBody runs code as a Body.
func (j *Journal) StartBody(ctx context.Context, step string, code func(context.Context)) *Body {
	if stream := j.host.Output(); stream != nil {
		stream.RestartStep(step)
	}
	b := &Body{Done: make(chan struct{}), journal: j, step: step}
	registered := make(chan struct{})
	go func() {
		defer close(b.Done)
		id := goroutines.Self().ID
		j.mu.Lock()
		defer j.mu.Unlock()
		j.bodies[id] = b
		close(registered)
		defer delete(j.bodies, id)
		j.unlocked(func() { code(context.WithValue(ctx, bodyKey{j}, b)) })
	}()
	<-registered
	return b
}

// End rejects further output from a body that has returned or timed out.
func (b *Body) End() {
	b.journal.mu.Lock()
	defer b.journal.mu.Unlock()
	b.ended = true
}

// RunningBodies returns the bodies that have not returned. After Close, these have outlasted their timeouts.
func (j *Journal) RunningBodies() []*Body {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Collect(maps.Values(j.bodies))
}

// FollowUps returns the tasks that the body has added.
func (b *Body) FollowUps() []*pb.TaskSpec {
	b.journal.mu.Lock()
	defer b.journal.mu.Unlock()
	return b.followUps
}

// currentBody returns the body that the calling goroutine works for, or nil. If it cannot tell, known is false.
func (j *Journal) currentBody() (_ *Body, known bool) {
	if len(j.bodies) == 0 {
		return nil, true
	}
	self := goroutines.Self()
	if b, known := j.bodyOf(self); known {
		return b, true
	}
	all := goroutines.Take().ByID
	for g, alive := all[self.Parent]; alive; g, alive = all[g.Parent] {
		if b, known := j.bodyOf(g); known {
			return b, true
		}
	}
	if len(j.bodies) == 1 && len(j.team.outside()) == 0 { // nothing else can have given work to this goroutine
		for _, b := range j.bodies {
			return b, true
		}
	}
	return nil, false
}

func (j *Journal) bodyOf(g goroutines.Goroutine) (_ *Body, known bool) {
	for _, id := range []goroutines.ID{g.ID, g.Parent} {
		if b := j.bodies[id]; b != nil || j.team.members[id] != nil {
			return b, true
		}
	}
	return nil, false
}

// CaptureFollowUp keeps a task with the calling body, and reports whether there is one.
func (j *Journal) CaptureFollowUp(spec *pb.TaskSpec) (bool, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	b, known := j.currentBody()
	if !known {
		return false, errors.New("cannot tell which step this goroutine works for; enqueue the task from the step's body or from the handler")
	}
	if b == nil {
		return false, nil
	}
	bytes := b.bytes + proto.Size(spec) + taskOverhead
	if len(b.followUps) == followUpsMax || bytes > followUpBytesMax {
		return false, ErrTooManyFollowUps
	}
	b.followUps, b.bytes = append(b.followUps, spec), bytes
	return true, nil
}
