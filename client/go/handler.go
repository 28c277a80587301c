package penstock

import (
	"context"
	"fmt"
	"slices"
	"time"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/session"
)

// A Handler runs tasks with their payload's bytes. Handle makes one of a function with types.
type Handler func(ctx context.Context, task *Task) (Payload, error)

// A Middleware wraps every handler of a worker. It may change the task's payload, the context and the result, and need
// not call `next`.
type Middleware func(next Handler) Handler

// HandlerOptions of one type's handler.
type HandlerOptions struct {
	// MaxConcurrency is how many tasks of the type run at once in this worker. Default: as many as there are slots.
	MaxConcurrency int
	// EndGrace is how long a handler may take to end after its run timeout before its attempt counts as failed. For
	// handlers that surely end when their context does: none runs beside its task's next attempt then. Default: the
	// attempt has failed at its timeout, whatever the handler still does.
	EndGrace time.Duration
	// UnknownFields applies to the fields and Protobuf enum names of a JSON payload that the input type lacks.
	UnknownFields UnknownFields
}

// BatchOptions of one type's batch handler.
type BatchOptions struct {
	// MaxSize is how many tasks a batch has at most. Default: as many as run at once.
	MaxSize int
	// MaxWait is how long the first task of a batch waits for company. Default: 10 ms. At most 10 s.
	MaxWait time.Duration
	// MaxConcurrency is as in HandlerOptions, and counts tasks. For the worker to gather the next batch while one runs,
	// make it twice MaxSize.
	MaxConcurrency int
	// UnknownFields is as in HandlerOptions.
	UnknownFields UnknownFields
}

type handler struct {
	options session.TypeOptions
	unknown UnknownFields
	single  Handler
	batch   func(ctx context.Context, members []*member)
	prepare func(task *Task) (any, error) // of a batch
}

// Handle runs tasks of a type with a function. In is what the payload is: a struct or any other value of JSON, a generated
// Protobuf message (*pb.Welcome), []byte, or None. Out is the result, likewise. A payload that is no In makes the task
// dead.
//
//	penstock.Handle(worker, "mail.welcome", func(ctx context.Context, task *penstock.Task, in Welcome) (Receipt, error) {
//
// The context ends when the task is cancelled, at its run timeout, when its lease is lost, when the worker stops and
// when a step suspends or stops the workflow; context.Cause says which. A panic is a failed attempt.
func Handle[In, Out any](worker *Worker, taskType string, handle func(ctx context.Context, task *Task, in In) (Out, error), options ...HandlerOptions) {
	run := func(ctx context.Context, task *Task) (Payload, error) {
		in, err := readInput[In](task)
		if err != nil {
			return Payload{}, err
		}
		if len(worker.middleware) > 0 && !durable.AllowSteps() { // middleware has moved to its own goroutine
			defer durable.RestoreSteps(false)
		}
		out, err := handle(task.setContext(ctx), task, in)
		if err != nil {
			return Payload{}, err
		}
		return encodeResult(out)
	}
	made := &handler{single: run, unknown: last(options).UnknownFields}
	if len(options) > 0 {
		last := options[len(options)-1]
		made.options = session.TypeOptions{MaxConcurrency: last.MaxConcurrency, EndGrace: last.EndGrace}
	}
	worker.register(taskType, made)
}

func encodeResult(out any) (Payload, error) {
	var result Payload
	err := protect(func() (err error) {
		result, err = encode(out)
		return err
	})
	if err != nil {
		return Payload{}, Reject(fmt.Errorf("the result: %w", err)) // the next attempt's would be no better
	}
	switch out.(type) {
	case []byte, Payload: // the result is sent later, and the next task may reuse the buffer
		result.Bytes = slices.Clone(result.Bytes)
	}
	return result, nil
}

// A BatchTask is one task of a batch. The handler sets its Result, or its Err, which counts as an error that a handler of
// single tasks returns.
type BatchTask[In, Out any] struct {
	*Task
	// Context is that of this task alone.
	Context context.Context
	Input   In
	Result  Out
	Err     error
}

// HandleBatch runs several tasks of a type at once, for work that costs little more for many than for one, such as an
// INSERT. Each task keeps its own context, outcome and attempts. An error of the function, or a panic, is that of all
// tasks without an Err. Its context ends when those of all tasks have, and has only the worker's values. The values
// of a task, such as its tenant, are in BatchTask.Context.
func HandleBatch[In, Out any](worker *Worker, taskType string, handle func(ctx context.Context, tasks []*BatchTask[In, Out]) error, options BatchOptions) {
	worker.register(taskType, &handler{
		options: session.TypeOptions{MaxConcurrency: options.MaxConcurrency, BatchSize: options.MaxSize, BatchWait: options.MaxWait},
		prepare: func(task *Task) (any, error) { return readInput[In](task) },
		unknown: options.UnknownFields,
		batch: func(ctx context.Context, members []*member) {
			tasks := make([]*BatchTask[In, Out], len(members))
			for i, member := range members {
				input, _ := member.input.(In) // a nil interface is no In
				tasks[i] = &BatchTask[In, Out]{Task: member.task, Context: member.ctx, Input: input}
			}
			defer durable.RestoreSteps(durable.AllowSteps())
			err := protect(func() error { return handle(ctx, tasks) })
			for i, task := range tasks {
				if task.Err == nil {
					task.Err = err
				}
				if task.Err != nil {
					members[i].err = task.Err
				} else {
					members[i].result, members[i].err = encodeResult(task.Result)
				}
			}
		},
	})
}
