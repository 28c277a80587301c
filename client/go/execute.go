package penstock

import (
	"context"
	"errors"
	"time"

	"penstock.internal/penstock/internal/hook"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

func (w *Worker) now() time.Duration { return time.Since(w.start) }

// signal wakes who writes to the broker.
func (w *Worker) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// after does what follows from a change of the core. Under the lock.
func (w *Worker) after(now time.Duration) {
	if w.core.WantsFrame(now) {
		w.signal()
	}
	if w.core.NextDeadline() < w.wakesAt {
		select {
		case w.keeper <- struct{}{}:
		default:
		}
	}
	w.notify()
}

// tell changes the core on a handler's or the user's behalf.
func (w *Worker) tell(change func(core *session.Core)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.core != nil {
		change(w.core)
		w.after(w.now())
	}
}

// cancel ends the contexts of handlers. Under the lock, which cancelling does not need: handlers see it on their own
// goroutines.
func (w *Worker) cancel(cancels []session.Cancel) {
	for _, one := range cancels {
		if one.Reason == session.TimedOut {
			continue // its context has that deadline
		}
		one.Run.Value.(*taskContext).end(causes[one.Reason])
	}
}

// begin calls one more goroutine if there is work for it. Who comes calls the next: so short tasks stay on few goroutines,
// and long ones still get one each. Under the lock.
func (w *Worker) begin(now time.Duration) {
	if w.calling || !w.core.HasNext(now) {
		return
	}
	w.calling = true
	if last := len(w.idle) - 1; last >= 0 {
		w.idle[last] <- struct{}{}
		w.idle = w.idle[:last]
		return
	}
	go w.workForce()
}

// How many goroutines without work are kept, for their stacks have grown already.
const idleMax = 64

// workForce runs handlers, and waits for more when it is called.
func (w *Worker) workForce() {
	called := make(chan struct{}, 1)
	for {
		w.mu.Lock()
		w.calling = false
		now := w.now()
		starts := w.next(now)
		w.after(now)
		w.mu.Unlock()
		w.work(starts)
		w.mu.Lock()
		if len(w.idle) == idleMax || w.over {
			w.mu.Unlock()
			return
		}
		w.idle = append(w.idle, called)
		w.mu.Unlock()
		if _, open := <-called; !open {
			return
		}
	}
}

// next takes what is to begin now: a task or a batch. Under the lock, so that nobody cancels a run without a context.
func (w *Worker) next(now time.Duration) []*session.Run {
	starts := w.core.Next(now)
	for _, run := range starts {
		run.Value = newTaskContext(w.base, run)
	}
	if len(starts) == 0 {
		return nil
	}
	w.begin(now)
	return starts
}

// work runs handlers for as long as there are tasks.
func (w *Worker) work(starts []*session.Run) {
	for starts != nil {
		handler := w.handlers[starts[0].Delivery.Spec.Type]
		if handler.batch == nil {
			outcome := w.execute(starts[0], handler.single, func() {})
			starts = w.finish(starts[0], outcome)
			continue
		}
		call := newBatchCall(handler, len(starts))
		for place := 1; place < len(starts); place++ {
			go w.workInBatch(starts[place], call, place)
		}
		starts = w.workOne(starts[0], call, 0)
	}
}

func (w *Worker) workInBatch(one *session.Run, call *batchCall, place int) {
	w.work(w.workOne(one, call, place))
}

func (w *Worker) workOne(one *session.Run, call *batchCall, place int) []*session.Run {
	bottom, ended := call.bottom(place)
	outcome := w.execute(one, bottom, ended)
	ended()
	return w.finish(one, outcome)
}

// finish tells what came of a run, and takes what is next for its slot.
func (w *Worker) finish(run *session.Run, outcome *pb.TaskOutcome) []*session.Run {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	w.core.OnFinish(run, outcome, now)
	next := w.next(now)
	w.after(now)
	return next
}

// logFailure tells of an error or a panic of a handler, unless that is its decision.
func (w *Worker) logFailure(ctx context.Context, task *Task, err error) {
	var decided *decision
	if errors.As(err, &decided) {
		return
	}
	fields := []any{"task", task.ID, "type", task.Type, "attempt", task.Attempt, "error", err}
	var panicked *panicError
	if errors.As(err, &panicked) {
		fields = append(fields, "stack", panicked.stack)
	}
	w.options.Logger.ErrorContext(ctx, "penstock: an attempt failed", fields...)
}

// execute calls a handler with all that is around it.
func (w *Worker) execute(one *session.Run, run Handler, ended func()) *pb.TaskOutcome {
	returned := false
	traced := func(error) {}
	defer func() {
		if returned {
			return
		}
		traced(errGoexit)
		// The handler called runtime.Goexit, as t.FailNow in a test does: this goroutine ends here.
		ended()
		if next := w.finish(one, outcomeOf(Payload{}, errGoexit)); next != nil {
			go w.work(next)
		}
	}()
	own := one.Value.(*taskContext)
	defer own.release()
	task := newTask(w, one)
	own.task = task
	ctx := context.Context(own)
	if hook.Run != nil {
		ctx, traced = hook.Run(ctx, hook.Message{Queue: task.Queue, Type: task.Type, ID: task.ID, Attempt: task.Attempt, Headers: task.Headers})
	}
	for i := len(w.middleware) - 1; i >= 0; i-- {
		run = w.middleware[i](run)
	}
	var result Payload
	err := protect(func() error {
		var err error
		result, err = run(ctx, task)
		return err
	})
	returned = true
	outcome := outcomeOf(result, err)
	if outcome.GetFailed() == nil {
		err = nil // a snooze, for instance, is no mistake
	}
	traced(err)
	if err != nil && own.Err() == nil {
		w.logFailure(ctx, task, err)
	}
	if completed := outcome.GetCompleted(); completed != nil {
		task.mu.Lock()
		completed.Enqueue = task.next
		task.mu.Unlock()
	}
	return outcome
}
