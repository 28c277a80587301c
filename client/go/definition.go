package penstock

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/exactjson"
	"penstock.internal/penstock/internal/pb"
)

// A Definition holds the queue, type, default options, input type and result type of a task. Producers, handlers,
// schedules and tests share it, so the compiler checks their payloads.
type Definition[In, Out any] struct{ task NewTask }

// Define creates a Definition, usually in a package-level variable. Like regexp.MustCompile it panics on a programming
// error: an invalid name or option, a file, a type that cannot be decoded, or a cache key although In holds data.
func Define[In, Out any](queue, taskType string, options ...TaskOption) Definition[In, Out] {
	task := NewTask{Queue: queue, Type: taskType, Options: slices.Clone(options)}
	spec, err := task.spec()
	if err == nil {
		err = checkSpec(spec)
	}
	for _, of := range []reflect.Type{reflect.TypeFor[In](), reflect.TypeFor[Out]()} {
		if err == nil && (of.Kind() == reflect.Interface || !of.Implements(reflect.TypeFor[proto.Message]())) {
			err = exactjson.CheckDecodable(of)
		}
	}
	if err != nil {
		panic(fmt.Errorf("penstock.Define(%q, %q): %w", queue, taskType, err))
	}
	mustNotShareCacheKey[In](task.Queue, task.Type, spec)
	mustHaveNoFiles(task.Queue, task.Type, spec)
	return Definition[In, Out]{task}
}

// mustNotShareCacheKey panics if all inputs of a definition would share one cached result.
func mustNotShareCacheKey[In any](queue, taskType string, spec *pb.TaskSpec) {
	if spec.GetCache().GetKey() != "" && reflect.TypeFor[In]().Size() > 0 {
		err := invalid("cache.key", "all inputs would share one result; remove the key from the definition, or pass penstock.CacheKey(key) with each call")
		panic(fmt.Errorf("penstock: the definition of %q in queue %q: %w", taskType, queue, err))
	}
}

// mustHaveNoFiles panics if a definition has files, which live only as long as a task.
func mustHaveNoFiles(queue, taskType string, spec *pb.TaskSpec) {
	if len(spec.Files) > 0 {
		err := invalid("files", "are not allowed in a definition; pass penstock.WithFile with each call")
		panic(fmt.Errorf("penstock: the definition of %q in queue %q: %w", taskType, queue, err))
	}
}

// With returns a task for Client.EnqueueAll, Task.EnqueueTask or a schedule. Its options override the defaults.
func (d Definition[In, Out]) With(in In, options ...TaskOption) NewTask {
	return NewTask{d.task.Queue, d.task.Type, in, slices.Concat(d.task.Options, options)}
}

// Task returns a task without a payload, for a step of a Workflow that gets its input from other steps.
func (d Definition[In, Out]) Task(options ...TaskOption) NewTask {
	return NewTask{d.task.Queue, d.task.Type, nil, slices.Concat(d.task.Options, options)}
}

// OnQueue returns a copy of the definition that uses another queue.
func (d Definition[In, Out]) OnQueue(queue string) Definition[In, Out] {
	d.task.Queue = queue
	return d
}

// Enqueue stores a task and returns its id; see Client.Enqueue.
func (d Definition[In, Out]) Enqueue(ctx context.Context, client *Client, in In, options ...TaskOption) (string, error) {
	enqueued, err := client.EnqueueTask(ctx, d.With(in, options...))
	return enqueued.ID, err
}

// EnqueueAll stores one task per input; see Client.EnqueueAll.
func (d Definition[In, Out]) EnqueueAll(ctx context.Context, client *Client, inputs iter.Seq[In], options ...TaskOption) ([]Enqueued, error) {
	return client.EnqueueAll(ctx, d.withEach(inputs, options))
}

func (d Definition[In, Out]) withEach(inputs iter.Seq[In], options []TaskOption) iter.Seq[NewTask] {
	return func(yield func(NewTask) bool) {
		inputs(func(in In) bool { return yield(d.With(in, options...)) })
	}
}

// WaitAll waits for many tasks; see the function WaitAll. The outcome of a task of another type is ErrState.
func (d Definition[In, Out]) WaitAll(ctx context.Context, client *Client, ids []string) ([]Settled[Out], error) {
	return waitAll[Out](ctx, client, ids, d.task.Type)
}

// Result waits for a task and returns its result; see the function Result. It fails with ErrState if the task has
// another type.
func (d Definition[In, Out]) Result(ctx context.Context, client *Client, id string) (Out, error) {
	return awaitedResult[Out](client.waitFor(ctx, &pb.WaitTaskRequest{TaskId: id, Type: d.task.Type, Timeout: durationpb.New(waitPiece)}))
}

// ResultUnique is Result for the task of this type with a unique key; see Client.WaitUnique.
func (d Definition[In, Out]) ResultUnique(ctx context.Context, client *Client, uniqueKey string, options ...LookupOption) (Out, error) {
	return awaitedResult[Out](client.WaitUnique(ctx, d.task.Queue, uniqueKey, append(slices.Clip(options), OfType(d.task.Type))...))
}

// EnqueueIn enqueues a task if a database transaction commits; see Client.EnqueueIn.
func (d Definition[In, Out]) EnqueueIn(ctx context.Context, client *Client, tx Tx, in In, options ...TaskOption) (string, error) {
	return client.EnqueueIn(ctx, tx, d.With(in, options...))
}

// EnqueueAllIn enqueues one task per input if a database transaction commits; see Client.EnqueueAllIn.
func (d Definition[In, Out]) EnqueueAllIn(ctx context.Context, client *Client, tx Tx, inputs iter.Seq[In], options ...TaskOption) ([]string, error) {
	return client.EnqueueAllIn(ctx, tx, d.withEach(inputs, options))
}

// EnqueueOrSpool stores a task in the broker or on the local disk; see Client.EnqueueOrSpool.
func (d Definition[In, Out]) EnqueueOrSpool(ctx context.Context, client *Client, in In, options ...TaskOption) (Enqueued, error) {
	return client.EnqueueOrSpool(ctx, d.With(in, options...))
}

// Fetch returns the result for this input, from the cache if possible; see the function Fetch.
func (d Definition[In, Out]) Fetch(ctx context.Context, client *Client, in In, options ...TaskOption) (Fetched[Out], error) {
	return Fetch[Out](ctx, client, d.With(in, options...))
}

// Invalidate removes the cached result that Fetch would return for the same arguments; see ResultCache.InvalidateTask.
func (d Definition[In, Out]) Invalidate(ctx context.Context, client *Client, in In, options ...TaskOption) (found bool, err error) {
	return client.Cache().InvalidateTask(ctx, d.With(in, options...))
}

// Handle registers the task's handler; see the function Handle.
func (d Definition[In, Out]) Handle(worker *Worker, handle func(ctx context.Context, task *Task, in In) (Out, error), options ...HandlerOptions) {
	Handle(worker, d.task.Type, handle, options...)
	worker.addDefaultQueue(d.task.Queue)
}

// HandleBatch registers the task's batch handler; see the function HandleBatch.
func (d Definition[In, Out]) HandleBatch(worker *Worker, handle func(ctx context.Context, tasks []*BatchTask[In, Out]) error, options BatchOptions) {
	HandleBatch(worker, d.task.Type, handle, options)
	worker.addDefaultQueue(d.task.Queue)
}

func (w *Worker) addDefaultQueue(queue string) {
	if !slices.Contains(w.queues, queue) {
		w.queues = append(w.queues, queue)
	}
}
