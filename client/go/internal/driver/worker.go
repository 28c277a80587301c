package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/pb"
)

// runs are all handlers of all workers. They do what the kit tells them.
type runs struct {
	driver *driver
	mu     sync.Mutex
	next   int
	orders map[int]chan object
}

// A run is a handler that asks the kit what to do.
type run struct {
	driver *driver
	number int
	ctx    context.Context
	task   *penstock.Task
	ended  bool
	steps  []any // to execute after the end
	result any
	err    error

	attached sync.Map // penstock.File by name
	values   sync.Map // by the name of their step
}

// begin numbers the runs of tasks that begin together. They have one list of orders.
func (r *runs) begin(runs []*run) chan object {
	r.mu.Lock()
	defer r.mu.Unlock()
	orders := make(chan object, 100)
	for _, run := range runs {
		r.next++
		run.driver, run.number = r.driver, r.next
		r.orders[run.number] = orders
	}
	return orders
}

// put gives an order to its handler. False: there is none, or it has ended.
func (r *runs) put(order object) bool {
	r.mu.Lock()
	orders := r.orders[get(order, "run", 0)]
	r.mu.Unlock()
	if orders != nil {
		orders <- order
	}
	return orders != nil
}

// play tells the kit of runs, and does with them what it says until all have ended.
func (r *runs) play(ctx context.Context, worker string, runs []*run, batch bool) {
	orders := r.begin(runs)
	shown := make([]any, len(runs))
	for i, run := range runs {
		shown[i] = run.show(worker)
	}
	if batch {
		event := object{"event": "batch", "worker": worker, "runs": shown}
		if tenant := ctx.Value(tenantKey{}); tenant != nil {
			event["tenant"] = tenant
		}
		r.driver.write(event)
	} else {
		event := shown[0].(object)
		event["event"] = "run"
		r.driver.write(event)
	}
	for _, run := range runs {
		stop := context.AfterFunc(run.ctx, func() {
			r.driver.write(object{"event": "cancelled", "run": run.number, "reason": reasonOf(context.Cause(run.ctx))})
		})
		defer stop()
	}
	for left := len(runs); left > 0; {
		var order object
		select {
		case order = <-orders:
		case <-r.driver.over:
			return
		}
		for _, run := range runs {
			if run.number == get(order, "run", 0) {
				before := run.ended
				r.driver.answer(order, func() (any, error) { return run.answer(order) })
				if run.ended && !before {
					left--
				}
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, run := range runs {
		delete(r.orders, run.number)
	}
}

func reasonOf(cause error) string {
	switch {
	case errors.Is(cause, penstock.ErrTaskCancelled):
		return "cancelled"
	case errors.Is(cause, penstock.ErrRunTimeout):
		return "timeout"
	case errors.Is(cause, penstock.ErrLeaseLost):
		return "lease_lost"
	case errors.Is(cause, penstock.ErrWorkerStops):
		return "shutdown"
	}
	return fmt.Sprint(cause)
}

func (r *run) show(worker string) any {
	task := r.task
	var checkpoint []byte
	if _, err := task.LoadCheckpoint(&checkpoint); err != nil {
		panic(err)
	}
	out := object{
		"worker": worker, "run": r.number, "task_id": task.ID, "attempt": task.Attempt, "max_attempts": task.MaxAttempts,
		"fencing_token": task.FencingToken, "checkpoint": show(checkpoint),
		"spec": show(penstock.TaskSpec{
			Queue: task.Queue, Type: task.Type, Payload: task.Payload.Bytes, ContentType: task.Payload.ContentType,
			Headers: task.Headers, Tags: task.Tags, Key: task.Key, Group: task.Group, Parent: task.Parent, Files: r.inputs(),
		}),
	}
	if tenant := r.ctx.Value(tenantKey{}); tenant != nil {
		out["tenant"] = tenant
	}
	if deadline, ok := r.ctx.Deadline(); ok {
		out["time_left"] = time.Until(deadline).Seconds()
	}
	return out
}

// answer carries out an order, and returns its value.
func (r *run) answer(order object) (any, error) {
	switch order["do"] {
	case "read_file":
		return r.readFile(text(order, "name"))
	case "attach":
		return shown(r.attach(r.ctx, order["source"].(object)))
	}
	return object{}, r.obey(order)
}

// obey carries out an order on the handler's goroutine.
func (r *run) obey(order object) error {
	switch order["do"] {
	case "progress":
		r.task.Progress(get(order, "percent", 0.0), get(order, "text", ""))
	case "log":
		r.task.Log(get(order, "text", ""))
	case "checkpoint":
		return r.task.SaveCheckpoint(get(order, "checkpoint", []byte(nil)))
	case "follow_up":
		return r.task.EnqueueTask(taskOf(order["task"].(object)))
	case "emit":
		return r.emitValues(order)
	case "report_cost":
		return r.reportCosts(order, "costs")
	case "block":
		time.Sleep(get(order, "seconds", time.Duration(0)))
	case "end":
		for _, task := range tasksOf(order["enqueue"]) {
			if err := r.task.Enqueue(task.Queue, task.Type, task.Payload, task.Options...); err != nil {
				return err
			}
		}
		r.ended = true
		if order["outcome"] == "steps" {
			r.steps = order["steps"].([]any)
		} else if file, found := r.attached.Load(order["returns_file"]); found {
			r.result = file
		} else {
			r.result, r.err = outcomeOf(order)
		}
	}
	return nil
}

// A thrown error is one that the handler panics with.
type thrown struct{ error }

var coolScopes = map[string]penstock.Cool{"queue": penstock.CoolQueue, "type": penstock.CoolType, "group": penstock.CoolGroup, "key": penstock.CoolKey}

func outcomeOf(order object) (any, error) {
	said := get(order, "error", penstock.TaskFailure{})
	err := errors.New(said.Message)
	cool := coolScopes[get(order, "cool", "")]
	delay := get(order, "delay", time.Duration(0))
	switch outcome := get(order, "outcome", ""); outcome {
	case "done":
		result := payloadOf(order, "result")
		if contentType := get(order, "content_type", ""); contentType != "" {
			result = penstock.Payload{Bytes: get(order, "result", []byte(nil)), ContentType: contentType}
		}
		return result, nil
	case "retry":
		if _, ok := order["delay"]; ok {
			return nil, penstock.RetryAfter(delay, err, cool)
		}
		return nil, err
	case "reject":
		return nil, penstock.Reject(err)
	case "snooze":
		return nil, penstock.Snooze(delay, cool)
	case "raise":
		return nil, thrown{err}
	default:
		return nil, fmt.Errorf("no such outcome: %s", outcome)
	}
}

func (r *run) finish() (any, error) {
	if r.steps != nil {
		return r.runSteps(r.ctx, r.steps)
	}
	if thrown, ok := r.err.(thrown); ok {
		panic(thrown.error)
	}
	return r.result, r.err
}

type tenantKey struct{}

func withTenant(next penstock.Handler) penstock.Handler {
	return func(ctx context.Context, task *penstock.Task) (penstock.Payload, error) {
		return next(context.WithValue(ctx, tenantKey{}, task.Headers["tenant"]), task)
	}
}

func (d *driver) newWorker(request object, config *tls.Config) *penstock.Worker {
	name := request["worker"].(string)
	options := penstock.WorkerOptions{
		Endpoint: get(request, "endpoint", ""), Name: get(request, "name", ""), Queues: get(request, "queues", []string(nil)),
		Labels: get(request, "labels", map[string]string(nil)), Concurrency: get(request, "concurrency", 0),
		Lease: get(request, "lease", time.Duration(0)), DrainGrace: get(request, "drain_grace", time.Duration(0)),
		Token: get(request, "token", penstock.Token("")), TokenFile: get(request, "token_file", ""), TLS: config,
		HealthAddress: get(request, "health_address", ""), TokenSource: tokenSource(request),
		Release: text(request, "release"), Retiring: get(request, "retiring", false),
	}
	if _, ok := request["prefetch"]; ok {
		if options.Prefetch = get(request, "prefetch", 0); options.Prefetch == 0 {
			options.Prefetch = penstock.NoPrefetch
		}
	}
	if _, ok := request["max_stuck"]; ok {
		if options.MaxStuck = get(request, "max_stuck", 0); options.MaxStuck == 0 {
			options.MaxStuck = penstock.NoStuck
		}
	}
	worker := penstock.NewWorker(options)
	if get(request, "tenant_middleware", false) {
		worker.Use(withTenant)
	}
	for _, one := range request["types"].([]any) {
		handled := one.(object)
		taskType, most := get(handled, "type", ""), get(handled, "max_concurrency", 0)
		if size := get(handled, "batch", 0); size > 0 {
			penstock.HandleBatch(worker, taskType, func(ctx context.Context, tasks []*penstock.BatchTask[penstock.Payload, any]) error {
				all := make([]*run, len(tasks))
				for i, task := range tasks {
					all[i] = &run{ctx: task.Context, task: task.Task}
				}
				d.runs.play(ctx, name, all, true)
				for i, task := range tasks {
					task.Result, task.Err = all[i].finish()
				}
				return nil
			}, penstock.BatchOptions{MaxSize: size, MaxWait: get(handled, "batch_wait", time.Duration(0)), MaxConcurrency: most})
			continue
		}
		handle := func(ctx context.Context, task *penstock.Task) (any, error) {
			if first, ok := handled["first_follow_up"].(object); ok {
				if err := task.EnqueueTask(taskOf(first)); err != nil {
					return nil, err
				}
			}
			one := &run{ctx: ctx, task: task}
			d.runs.play(ctx, name, []*run{one}, false)
			return one.finish()
		}
		if handled["takes"] == "TaskFilter" {
			register[*pb.TaskFilter](worker, taskType, handle, most)
		} else {
			register[penstock.Payload](worker, taskType, handle, most)
		}
	}
	return worker
}

// register adds a handler whose payload is decoded as In.
func register[In any](worker *penstock.Worker, taskType string, handle func(context.Context, *penstock.Task) (any, error), maxConcurrency int) {
	penstock.Handle(worker, taskType, func(ctx context.Context, task *penstock.Task, _ In) (any, error) {
		return handle(ctx, task)
	}, penstock.HandlerOptions{MaxConcurrency: maxConcurrency})
}
