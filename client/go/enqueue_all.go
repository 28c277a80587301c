package penstock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/enqueue"
	"penstock.internal/penstock/internal/files"
	"penstock.internal/penstock/internal/hook"
	"penstock.internal/penstock/internal/pb"
)

// The size of one request of EnqueueAll, and of one statement of EnqueueAllIn.
const batchTasksMax, batchBytesMax = 1000, 1 << 20

// EnqueueAll ends a request early rather than hold an upload for longer, because the broker deletes it after an hour.
const uploadHoldMax = time.Minute

// An EnqueueAllError reports where EnqueueAll has stopped. errors.Is and errors.As find its cause.
type EnqueueAllError struct {
	// Stored has the tasks before the one that failed, whose index is therefore len(Stored).
	Stored []Enqueued
	// Unknown is the number of tasks from that index on that may be stored, because the broker did not respond.
	Unknown int
	Err     error
}

func (e *EnqueueAllError) Error() string {
	count, rest := len(e.Stored), ""
	if e.Unknown > 0 {
		rest = fmt.Sprintf(", and the outcome of the next %d is unknown", e.Unknown)
	}
	return fmt.Sprintf("penstock: tasks[%d] failed; %d tasks are stored%s: %s", count, count, rest, strings.TrimPrefix(e.Err.Error(), "penstock: "))
}

func (e *EnqueueAllError) Unwrap() error { return e.Err }

// EnqueueAll stores any number of tasks in order, in as many requests as they need. It stops at the first task that fails,
// and then returns the stored tasks with an *EnqueueAllError. It never spools.
//
// Each task is encoded, and its files are read, before the iterator continues. Enqueue middleware therefore runs once for
// each task, and sees an empty Enqueued.
func (c *Client) EnqueueAll(ctx context.Context, tasks iter.Seq[NewTask]) ([]Enqueued, error) {
	return c.EnqueueAllSeq2(ctx, func(yield func(NewTask, error) bool) {
		tasks(func(task NewTask) bool { return yield(task, nil) })
	})
}

// EnqueueAllSeq2 is EnqueueAll for an iterator that can fail, such as a database cursor. The tasks before its first error
// are stored.
func (c *Client) EnqueueAllSeq2(ctx context.Context, tasks iter.Seq2[NewTask, error]) ([]Enqueued, error) {
	b := &taskBatcher{client: c, uploader: c.newUploader(0), stored: []Enqueued{}}
	if err := b.storeAll(ctx, tasks); err != nil {
		if b.unknown == 0 {
			b.uploader.Abort(ctx)
		}
		return b.stored, &EnqueueAllError{Stored: b.stored, Unknown: b.unknown, Err: err}
	}
	return b.stored, nil
}

// IDs returns the IDs of enqueued tasks, as WaitAll takes them.
func IDs(enqueued []Enqueued) []string {
	ids := make([]string, len(enqueued))
	for i, one := range enqueued {
		ids[i] = one.ID
	}
	return ids
}

// A preparedTask is what enqueue middleware has made of one task.
type preparedTask struct {
	specs  []*pb.TaskSpec // the first stands for the task
	files  []startedFile
	result Enqueued // of middleware that has passed on nothing
}

// prepare passes a task through middleware, encodes it and starts its uploads. The caller may then reuse its buffers.
func (c *Client) prepare(ctx context.Context, uploader *files.Uploader, task NewTask) (prepared preparedTask, _ error) {
	results, err := c.throughMiddleware(ctx, []NewTask{task}, func(inner context.Context, tasks []NewTask) ([]Enqueued, error) {
		specs, err := specsOf(tasks)
		if err != nil {
			return nil, err
		}
		for _, spec := range specs {
			spec.Payload, spec.Tags = slices.Clone(spec.Payload), slices.Clone(spec.Tags)
			if spec.Signal != nil {
				spec.Signal.Data = slices.Clone(spec.Signal.Data)
			}
			if err := addBaggage(inner, spec); err != nil {
				return nil, err
			}
		}
		started, err := startUploads(ctx, uploader, tasks, specs) // they outlast the middleware's context
		if err != nil {
			return nil, err
		}
		prepared.specs, prepared.files = append(prepared.specs, specs...), append(prepared.files, started...)
		return make([]Enqueued, len(tasks)), nil
	})
	if err != nil {
		return preparedTask{}, ofOneTask(err)
	}
	prepared.result = results[0]
	return prepared, nil
}

// addBaggage keeps the baggage of middleware. The other trace headers come from the span of the task's request.
func addBaggage(ctx context.Context, spec *pb.TaskSpec) error {
	if hook.Inject != nil {
		if baggage, found := hook.Inject(ctx)["baggage"]; found {
			return addHeaders(spec, map[string]string{"baggage": baggage})
		}
	}
	return nil
}

// A taskBatcher is the state of one call of EnqueueAll.
type taskBatcher struct {
	client       *Client
	uploader     *files.Uploader
	stored       []Enqueued
	unknown      int
	pending      []preparedTask
	specs, bytes int       // in pending, including its files
	firstUpload  time.Time // in pending
}

func (b *taskBatcher) storeAll(ctx context.Context, tasks iter.Seq2[NewTask, error]) error {
	for task, err := range tasks {
		if err != nil {
			return b.failAfterPending(ctx, err)
		}
		if err := b.add(ctx, task); err != nil {
			return err
		}
	}
	return b.flush(ctx)
}

func (b *taskBatcher) add(ctx context.Context, task NewTask) error {
	if err := ctx.Err(); err != nil {
		return b.client.errorOf(status.FromContextError(err).Err())
	}
	prepared, err := b.client.prepare(ctx, b.uploader, task)
	if err != nil {
		return b.failAfterPending(ctx, err)
	}
	size := 0
	for _, spec := range prepared.specs {
		size += proto.Size(spec)
	}
	for _, file := range prepared.files {
		size += file.Bytes
	}
	if b.specs+len(prepared.specs) > batchTasksMax || b.bytes+size > batchBytesMax {
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	b.pending, b.specs, b.bytes = append(b.pending, prepared), b.specs+len(prepared.specs), b.bytes+size
	if len(prepared.files) > 0 && b.firstUpload.IsZero() {
		b.firstUpload = time.Now()
	}
	if b.specs >= batchTasksMax || b.bytes >= batchBytesMax || b.uploader.HasFailed() || !b.firstUpload.IsZero() && time.Since(b.firstUpload) > uploadHoldMax {
		return b.flush(ctx)
	}
	return nil
}

// failAfterPending returns the error of the next task, unless a task before it fails.
func (b *taskBatcher) failAfterPending(ctx context.Context, failure error) error {
	if err := b.flush(ctx); err != nil {
		return err
	}
	return failure
}

func (b *taskBatcher) flush(ctx context.Context) error {
	tasks := b.pending
	b.pending, b.specs, b.bytes, b.firstUpload = nil, 0, 0, time.Time{}
	for i, task := range tasks {
		if err := finishUploads(ctx, task.files); err != nil {
			return cmp.Or(b.store(ctx, tasks[:i]), withoutTaskIndex(err))
		}
	}
	return b.store(ctx, tasks)
}

// store halves a rejected request, so that exactly the tasks before the first unacceptable one are stored.
func (b *taskBatcher) store(ctx context.Context, tasks []preparedTask) error {
	var specs []*pb.TaskSpec
	for _, task := range tasks {
		specs = append(specs, task.specs...)
	}
	var results []Enqueued
	var err error
	if len(specs) > 0 {
		if err := ctx.Err(); err != nil {
			return b.client.errorOf(status.FromContextError(err).Err())
		}
		patience := enqueue.Patient
		if len(tasks) > 1 { // with a full queue, each halving would otherwise wait for the whole timeout
			patience = enqueue.Impatient
		}
		results, err = b.client.enqueue(ctx, specs, func(c *Client, ctx context.Context, specs []*pb.TaskSpec) ([]Enqueued, error) {
			return c.sendWith(ctx, specs, patience)
		})
	}
	switch {
	case err == nil:
		for _, task := range tasks {
			if len(task.specs) > 0 {
				task.result, results = results[0], results[len(task.specs):]
			}
			for _, file := range task.files {
				file.Keep()
			}
			b.stored = append(b.stored, task.result)
		}
		return nil
	case enqueue.MayBeStored(err):
		b.unknown = len(tasks)
	case len(tasks) > 1 && ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, ErrUnavailable):
		if err := b.store(ctx, tasks[:len(tasks)/2]); err != nil {
			return err
		}
		return b.store(ctx, tasks[len(tasks)/2:])
	}
	return withoutTaskIndex(err)
}

var taskIndex = regexp.MustCompile(`^tasks\[\d+\]\.`)

// withoutTaskIndex removes the position in a request from the field that an error names.
func withoutTaskIndex(err error) error {
	if e, ok := err.(*Error); ok {
		return trimField(err, taskIndex.FindString(e.Field))
	}
	return err
}
