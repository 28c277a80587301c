package penstock

import (
	"context"
	"slices"
	"sync"
)

// A batchCall brings the tasks of a batch through the middleware and to the handler. Each goes through the middleware on
// a goroutine of its own, as if it were alone, and waits at the bottom until all have come there or ended before.
type batchCall struct {
	base    context.Context // of the worker
	handler *handler
	mu      sync.Mutex
	coming  int           // that have neither come nor ended
	members []*member     // in the order of their tasks; nil: has not come
	done    chan struct{} // the handler has returned
}

// A member is a task that has come to the bottom.
type member struct {
	ctx    context.Context
	task   *Task
	input  any
	result Payload
	err    error
}

func newBatchCall(base context.Context, handler *handler, tasks int) *batchCall {
	return &batchCall{base: base, handler: handler, coming: tasks, members: make([]*member, tasks), done: make(chan struct{})}
}

// bottom is what the middleware's `next` comes to, for one of the tasks.
func (b *batchCall) bottom(place int) (run Handler, ended func()) {
	var once sync.Once
	run = func(ctx context.Context, task *Task) (Payload, error) {
		input, err := b.handler.prepare(task)
		if err != nil {
			return Payload{}, err
		}
		self := &member{ctx: task.setContext(ctx), task: task, input: input, err: errGoexit} // unless it returns
		joined := false
		once.Do(func() {
			joined = true
			b.come(place, self)
		})
		if !joined { // a middleware that calls `next` once more runs its task alone
			b.call([]*member{self})
			return self.result, self.err
		}
		<-b.done
		return self.result, self.err
	}
	return run, func() { once.Do(func() { b.come(place, nil) }) }
}

// come counts a task that has come to the bottom, or has ended before (nil). The last one runs the batch.
func (b *batchCall) come(place int, one *member) {
	b.mu.Lock()
	b.members[place] = one
	b.coming--
	last := b.coming == 0
	b.mu.Unlock()
	if last && one != nil {
		b.run()
	} else if last {
		go b.run() // this goroutine still has to report its task, even if the handler calls runtime.Goexit
	}
}

func (b *batchCall) run() {
	defer close(b.done)
	members := slices.DeleteFunc(b.members, func(one *member) bool { return one == nil })
	if len(members) > 0 {
		b.call(members)
	}
}

// A batchInfo describes the batch of a context, for logs.
type batchInfo struct {
	queue, taskType string
	size            int
}

type batchKey struct{}

func (b *batchCall) call(members []*member) {
	ctx, cancel := contextOfAll(b.base, members)
	defer cancel()
	ctx = context.WithValue(ctx, batchKey{}, batchInfo{members[0].task.Queue, members[0].task.Type, len(members)})
	ctx, endSpan := traceBatch(ctx, members)
	defer endSpan()
	b.handler.batch(ctx, members)
}

// contextOfAll ends when those of all members have. It has only the values of base, because members may belong to
// different tenants.
func contextOfAll(base context.Context, members []*member) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(base))
	var mu sync.Mutex
	left := len(members)
	stops := make([]func() bool, len(members))
	for i, member := range members {
		stops[i] = context.AfterFunc(member.ctx, func() {
			mu.Lock()
			left--
			last := left == 0
			mu.Unlock()
			if last {
				cancel(context.Cause(member.ctx))
			}
		})
	}
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		cancel(nil)
	}
}
