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

// HasBodyWithFollowUps reports whether a running body has added tasks.
func (j *Journal) HasBodyWithFollowUps() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.anyBody(func(b *Body) bool { return len(b.followUps) > 0 })
}

// anyBody ignores the bodies that have timed out.
func (j *Journal) anyBody(matches func(*Body) bool) bool {
	for _, b := range j.bodies {
		if !b.ended && matches(b) {
			return true
		}
	}
	return false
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
	if known && b == nil && j.anyBody(func(*Body) bool { return true }) {
		// A goroutine that the handler has started may belong to a pool, and work for the body.
		m := j.team.members[goroutines.Self().ID]
		known = m != nil && m.participant
	}
	if !known {
		return false, errors.New("cannot tell which step this goroutine works for; call Enqueue in the step's body, on a goroutine that the body has started, or in the handler")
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
