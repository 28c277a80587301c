package penstock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

// Why a handler's context is cancelled, as context.Cause tells. After ErrTaskCancelled, a handler that returns no error
// still completes its task.
var (
	// ErrTaskCancelled: somebody cancelled the task.
	ErrTaskCancelled = errors.New("penstock: the task was cancelled")
	// ErrRunTimeout: the attempt has failed, for its run timeout has passed.
	ErrRunTimeout = errors.New("penstock: the task's run timeout has passed")
	// ErrLeaseLost: the task was given to others. Whatever this handler still does, it does beside another.
	ErrLeaseLost = errors.New("penstock: the task was given to another worker")
	// ErrWorkerStops: the worker stops, and its drain grace is over. The task goes to another worker, whatever the
	// handler returns.
	ErrWorkerStops = errors.New("penstock: the worker is shutting down")
)

var causes = map[session.Reason]error{
	session.Cancelled: ErrTaskCancelled,
	session.TimedOut:  ErrRunTimeout,
	session.LeaseLost: ErrLeaseLost,
	session.Shutdown:  ErrWorkerStops,
}

// A Task is what a handler runs. Its methods may be called from all goroutines of the handler until that returns.
type Task struct {
	ID          string
	Queue       string
	Type        string
	Attempt     int // from 1
	MaxAttempts int
	// FencingToken grows with each delivery. Store it with what the handler writes to other systems, and let them refuse
	// smaller ones.
	FencingToken uint64
	CreateTime   time.Time
	Headers      map[string]string
	Tags         []string
	Key          string // its FIFO key
	Group        string
	Parent       *TaskParent // nil unless a workflow enqueued the task
	Payload      Payload
	Files        map[string]File // the input files by name; see Open
	// Checkpoint is what an attempt before this one saved last; LoadCheckpoint reads it.
	Checkpoint []byte

	worker *Worker
	run    *session.Run
	mu     sync.Mutex
	ctx    context.Context // of the handler, for follow-up tasks
	scope  durable.Scope   // what ctx points to, which saves an allocation
	next   []*pb.TaskSpec  // enqueued with the completion
	bytes  int             // of those
	stored int             // how many of those a checkpoint has stored
	ended  bool            // the attempt is over
	// Until the run loads its checkpoint, it may repeat these stored follow-up tasks in their order.
	repeatable []*pb.TaskSpec
}

func newTask(worker *Worker, run *session.Run) *Task {
	delivery, spec := run.Delivery, run.Delivery.Spec
	task := &Task{
		ID: delivery.TaskId, Queue: spec.Queue, Type: spec.Type,
		Attempt: int(delivery.Attempt), MaxAttempts: int(delivery.MaxAttempts), FencingToken: delivery.FencingToken,
		CreateTime: delivery.CreateTime.AsTime(), Headers: spec.Headers, Tags: spec.Tags, Key: spec.Key, Group: spec.Group,
		Payload: Payload{spec.Payload, spec.ContentType}, Checkpoint: delivery.Checkpoint, Parent: parentOf(spec),
		worker: worker, run: run, next: slices.Clip(delivery.FollowUps), stored: len(delivery.FollowUps),
		repeatable: delivery.FollowUps,
	}
	if len(spec.Files) > 0 {
		task.Files = filesByName(spec.Files)
	}
	for _, followUp := range delivery.FollowUps {
		task.bytes += proto.Size(followUp)
	}
	return task
}

// Progress tells operators and watching callers how far the task is, from 0 to 100. Only the newest counts.
func (t *Task) Progress(percent float64, text string) {
	t.worker.tell(func(core *session.Core) { core.OnProgress(t.run, percent, text) })
}

// Log keeps a line with the task. Text of several lines becomes several.
func (t *Task) Log(text string) {
	if t.run.Delivery.HasSteps {
		t.journal().Log(time.Now(), text)
	} else {
		t.sendLog(time.Now(), text)
	}
}

func (t *Task) sendLog(now time.Time, text string) {
	t.worker.tell(func(core *session.Core) {
		for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
			core.OnLog(t.run, now, strings.TrimSuffix(line, "\r"))
		}
	})
}

// Logger keeps what is logged with the task, where `penstock task log` shows it.
func (t *Task) Logger() *slog.Logger {
	options := &slog.HandlerOptions{ReplaceAttr: func(groups []string, attr slog.Attr) slog.Attr {
		if len(groups) == 0 && attr.Key == slog.TimeKey {
			return slog.Attr{} // the line has its own
		}
		return attr
	}}
	return slog.New(slog.NewTextHandler(logWriter{t}, options))
}

type logWriter struct{ task *Task }

var _ io.Writer = logWriter{}

func (w logWriter) Write(line []byte) (int, error) {
	w.task.Log(string(line))
	return len(line), nil
}

// SaveCheckpoint keeps how far the task is for its next attempt, should there be one, whatever ends this one. It replaces
// what was saved before. A []byte is kept as it is, and all else as a payload would be. The items emitted so far stay
// valid in the attempt that resumes from it.
//
// The follow-up tasks so far, at most 1 MiB, are stored with the checkpoint, and the next attempt starts with them. After
// a durable step, the call fails if there are new follow-up tasks. A failed call keeps the previous checkpoint.
func (t *Task) SaveCheckpoint(value any) error {
	saved, err := encode(value)
	if err != nil {
		return invalid("checkpoint", "%v", err)
	}
	followUps, err := t.followUpsToStore()
	if err != nil {
		return err
	}
	var stream *runOutput
	t.worker.tell(func(core *session.Core) {
		if stream = t.context().reports.output.Load(); stream != nil {
			err = core.CheckCheckpoint(saved.Bytes, followUps)
		} else {
			err = core.OnCheckpoint(t.run, saved.Bytes, followUps)
		}
	})
	if err != nil {
		return invalid("checkpoint", "%v", err)
	}
	if stream != nil {
		if err := stream.Checkpoint(saved.Bytes, followUps.Tasks); err != nil {
			return err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stored = len(followUps.Tasks)
	return nil
}

// followUpsToStore returns the follow-up tasks of a checkpoint that is saved now.
func (t *Task) followUpsToStore() (session.FollowUps, error) {
	t.mu.Lock()
	followUps, unstored := session.FollowUps{Tasks: slices.Clip(t.next), Bytes: t.bytes}, len(t.next) > t.stored
	t.mu.Unlock()
	if journal := t.context().journal.Load(); journal != nil && (unstored && journal.HasCalledStep() || journal.HasBodyWithFollowUps()) {
		return followUps, invalid("checkpoint", "cannot store follow-up tasks after a durable step, because a replay would add them again; enqueue them after the last checkpoint, or use steps instead of checkpoints")
	}
	return followUps, nil
}

// LoadCheckpoint reads what an attempt before this one saved into a variable of the same type. False: there is nothing.
func (t *Task) LoadCheckpoint(into any) (bool, error) {
	if len(t.Checkpoint) == 0 {
		return false, nil
	}
	t.dropRepeats()
	if err := decodeInto(Payload{Bytes: t.Checkpoint}, into); err != nil {
		return false, fmt.Errorf("penstock: the checkpoint %w", err)
	}
	return true, nil
}

const (
	// What one completion may enqueue: as much as fits into a message with a result.
	nextTasksMax = 1000
	nextBytesMax = 2 << 20
)

// Enqueue enqueues a task together with the completion of this one: both happen, or neither. It counts only if the handler
// returns no error. A later checkpoint keeps it for the next attempt. Inside the body of a Step, the task is stored with
// the step, and dropped if the body fails.
// Returning the error about too many or too large follow-up tasks rejects this task.
func (t *Task) Enqueue(queue, taskType string, payload any, options ...TaskOption) error {
	return t.EnqueueTask(NewTask{queue, taskType, payload, options})
}

// EnqueueTask is Enqueue for a NewTask, such as one from Definition.With.
func (t *Task) EnqueueTask(task NewTask) error {
	t.mu.Lock()
	ctx := orDefault(t.ctx, context.Background())
	t.mu.Unlock()
	return t.enqueue(ctx, task, false)
}

// EnqueueContext is EnqueueTask for the branches of Parallel and their steps. The context says which body, if any, stores
// the task. EnqueueTask fails while a body runs beside other code, because it cannot tell.
func (t *Task) EnqueueContext(ctx context.Context, task NewTask) error {
	return t.enqueue(ctx, task, true)
}

// enqueue adds a follow-up task. isCallers says that ctx comes from the caller, and so identifies its body or branch.
func (t *Task) enqueue(ctx context.Context, task NewTask, isCallers bool) error {
	var caller context.Context
	if isCallers {
		caller = ctx
	}
	if t.worker == nil || len(t.worker.options.EnqueueMiddleware) == 0 {
		return t.addFollowUp(ctx, caller, task)
	}
	_, err := enqueueThrough(ctx, t.worker.options.EnqueueMiddleware, []NewTask{task}, func(ctx context.Context, tasks []NewTask) ([]Enqueued, error) {
		for _, task := range tasks {
			if err := t.addFollowUp(ctx, caller, task); err != nil {
				return nil, err
			}
		}
		return make([]Enqueued, len(tasks)), nil
	})
	return err
}

// setContext takes the context after all middleware, and returns the one for the handler.
func (t *Task) setContext(ctx context.Context) context.Context {
	t.mu.Lock()
	defer t.mu.Unlock()
	scope := &t.scope
	if scope.Context != nil { // middleware calls the handler again
		scope = &durable.Scope{}
	}
	scope.Context, t.ctx = ctx, scope
	return scope
}

func (t *Task) addFollowUp(ctx, caller context.Context, task NewTask) error {
	spec, err := task.spec()
	if err != nil {
		return err
	}
	if err := checkIndirectSpec(spec); err != nil {
		return err
	}
	if _, err := encodeTasks([]*pb.TaskSpec{spec}); err != nil { // texts that are no UTF-8
		return ofOneTask(err)
	}
	// The task is sent later, and the handler may reuse its buffers meanwhile.
	spec.Payload, spec.Tags = slices.Clone(spec.Payload), slices.Clone(spec.Tags)
	if err := continueTrace(ctx, t, spec); err != nil {
		return err
	}
	if t.run != nil && t.context().journal.Load() != nil {
		if captured, err := t.journal().CaptureFollowUp(caller, spec); err == durable.ErrTooManyFollowUps {
			return invalidBecause("task", Reject(err))
		} else if err != nil {
			return invalidBecause("task", err)
		} else if captured {
			return nil
		}
	}
	return t.appendFollowUp(spec)
}

func (t *Task) appendFollowUp(spec *pb.TaskSpec) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return &Error{Message: "the attempt has ended; enqueue through a Client instead", code: codes.FailedPrecondition, kind: ErrState}
	}
	size := proto.Size(spec)
	if len(t.next)-len(t.repeatable) >= nextTasksMax {
		return overLimit("a handler can enqueue at most %d tasks; for more, use penstock.Map or Client.EnqueueAll", nextTasksMax)
	}
	if t.bytes+size > nextBytesMax {
		return overLimit("a handler can enqueue at most %d bytes of tasks; use penstock.Map or Client.EnqueueAll, or pass large data as a File from Task.Attach", nextBytesMax)
	}
	t.next = append(t.next, spec)
	t.bytes += size
	return nil
}

// dropRepeats removes the follow-up tasks that repeat the stored ones. Only a load of the checkpoint shows that the
// handler has enqueued them before resuming, because it may read the field Checkpoint instead.
func (t *Task) dropRepeats() {
	t.mu.Lock()
	defer t.mu.Unlock()
	stored := t.repeatable
	if t.repeatable = nil; len(stored) == 0 || t.stored != len(stored) {
		return
	}
	added := t.next[len(stored):]
	for i := 0; i < len(stored) && len(added) > 0 && isRepeat(added[0], stored[i]); i++ {
		t.bytes -= proto.Size(added[0])
		added = added[1:]
	}
	t.next = slices.Concat(stored, added)
}

// isRepeat ignores headers and times, which may differ in each attempt.
func isRepeat(spec, stored *pb.TaskSpec) bool {
	return spec.Queue == stored.Queue && spec.Type == stored.Type && slices.Equal(spec.Payload, stored.Payload) &&
		spec.Key == stored.Key && spec.Group == stored.Group && spec.UniqueKey.GetKey() == stored.UniqueKey.GetKey() &&
		maps.Equal(checksumsOf(spec), checksumsOf(stored))
}

type taskKey struct{}

// TaskFrom returns the task that a handler runs, for functions that get only its context; nil: no handler runs.
func TaskFrom(ctx context.Context) *Task {
	task, _ := ctx.Value(taskKey{}).(*Task)
	return task
}
