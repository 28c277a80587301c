package penstock

import (
	"context"
	"runtime/debug"
	"slices"
	"time"

	"penstock.internal/penstock/internal/durable"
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
	w.advanceKeeper(now)
	w.notify()
}

// advanceKeeper never postpones the timer, so that a series of short tasks sets it only once. Under the lock.
func (w *Worker) advanceKeeper(now time.Duration) {
	if next := w.core.NextDeadline(); next < w.wakesAt {
		w.wakesAt = next
		w.keeper.Reset(next - now)
	}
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
		own := newTaskContext(w.base, run)
		own.start = w.start.Add(now)
		run.Value = own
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
			outcome, err := w.execute(starts[0], handler.single, nil)
			starts = w.finish(starts[0], outcome, err)
			continue
		}
		call := newBatchCall(w.base, handler, len(starts))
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
	outcome, err := w.execute(one, bottom, ended)
	ended()
	return w.finish(one, outcome, err)
}

// finish tells what came of a run, and takes what is next for its slot.
func (w *Worker) finish(run *session.Run, outcome *pb.TaskOutcome, err error) []*session.Run {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	run.Value.(*taskContext).failure = err
	w.core.OnFinish(run, outcome, now)
	next := w.next(now)
	w.after(now)
	return next
}

// execute calls a handler with its middleware and tracing. leaveBatch is nil unless the task is part of a batch.
func (w *Worker) execute(one *session.Run, run Handler, leaveBatch func()) (*pb.TaskOutcome, error) {
	own := one.Value.(*taskContext)
	defer own.end(context.Canceled)
	task := newTask(w, one)
	own.task = task
	ctx := context.Context(own)
	endSpan := func(*hook.Failure) {}
	if hook.Run != nil {
		if ctx = hook.Extract(ctx, task.Headers); leaveBatch == nil {
			ctx, endSpan = hook.Run(ctx, hook.Message{Queue: task.Queue, Type: task.Type, ID: task.ID, Attempt: task.Attempt})
		}
	}
	task.ctx = ctx
	var outcome *pb.TaskOutcome
	defer func() {
		if outcome != nil {
			return
		}
		// User code called runtime.Goexit, as t.FailNow in a test does: this goroutine ends here.
		err := task.flushReports(task.settleSteps(&panicError{message: errGoexit.message, stack: string(debug.Stack())}))
		outcome := outcomeOf(Payload{}, err)
		endSpan(spanFailure(outcome))
		w.logHandlerFailure(ctx, one, outcome, err)
		if leaveBatch != nil {
			leaveBatch()
		}
		if next := w.finish(one, outcome, err); next != nil {
			go w.work(next)
		}
	}()
	var result Payload
	durable.AllowSteps()
	err := protect(func() (err error) {
		for _, wrap := range slices.Backward(w.middleware) {
			run = wrap(run)
		}
		result, err = run(ctx, task)
		return err
	})
	if one.Delivery.FirstStep != "" || own.journal.Load() != nil {
		err = task.settleSteps(err)
	}
	one.MarkReturned()
	err = task.flushReports(err)
	outcome = outcomeOf(result, err)
	endSpan(spanFailure(outcome))
	if err != nil {
		w.logHandlerFailure(ctx, one, outcome, err)
	}
	if completed := outcome.GetCompleted(); completed != nil {
		task.mu.Lock()
		completed.Enqueue, task.ended = task.next, true
		task.mu.Unlock()
	}
	return outcome, err
}
