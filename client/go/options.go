package penstock

import (
	"fmt"
	"maps"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A TaskOption says how a task is to run, where its queue's settings do not suit. The broker has the defaults and
// limits; an option beyond its limit fails the call with ErrInvalid.
type TaskOption struct {
	field    string // of TaskSpec, for Client.Update
	set      func(*pb.TaskSpec) error
	revision *uint32        // of IfRevision alone
	release  *string        // of ToRelease alone
	resets   []string       // paths that Client.Update resets instead of calling set
	upload   *pendingUpload // of WithFile alone
}

func option(field string, set func(*pb.TaskSpec)) TaskOption {
	return checked(field, func(spec *pb.TaskSpec) error { set(spec); return nil })
}

func checked(field string, set func(*pb.TaskSpec) error) TaskOption {
	return TaskOption{field: field, set: set}
}

// Delay starts the task no sooner than this long from now. A negative delay means now.
func Delay(delay time.Duration) TaskOption {
	return option("delay", func(spec *pb.TaskSpec) { spec.Start = &pb.TaskSpec_Delay{Delay: durationpb.New(max(delay, 0))} })
}

// RunAt starts the task no sooner than at this time. A time that has passed means now, and the zero time means "not set".
func RunAt(start time.Time) TaskOption {
	return option("run_time", func(spec *pb.TaskSpec) {
		if !start.IsZero() {
			spec.Start = &pb.TaskSpec_RunTime{RunTime: timestamppb.New(start)}
		}
	})
}

// StartWithin gives the task up (it is dead) if it was not started this long after it was due.
func StartWithin(limit time.Duration) TaskOption {
	return option("start_within", func(spec *pb.TaskSpec) { spec.StartWithin = durationpb.New(limit) })
}

// ExpireAt gives the task up (it is dead) if it was not started by then. The zero time means "not set".
func ExpireAt(end time.Time) TaskOption {
	return option("expire_time", func(spec *pb.TaskSpec) {
		if !end.IsZero() {
			spec.ExpireTime = timestamppb.New(end)
		}
	})
}

// RunTimeout is the longest run of one attempt.
func RunTimeout(limit time.Duration) TaskOption {
	return option("run_timeout", func(spec *pb.TaskSpec) { spec.RunTimeout = durationpb.New(limit) })
}

// LifeTimeout is the longest life of the task from when it is due: all attempts and the waits between them.
func LifeTimeout(limit time.Duration) TaskOption {
	return option("life_timeout", func(spec *pb.TaskSpec) { spec.LifeTimeout = durationpb.New(limit) })
}

// MaxAttempts is how often the task runs at most, the first time included.
func MaxAttempts(attempts int) TaskOption {
	made := option("retry_policy", func(spec *pb.TaskSpec) {
		if spec.RetryPolicy == nil {
			spec.RetryPolicy = &pb.RetryPolicy{}
		}
		spec.RetryPolicy.MaxAttempts = int32(min(max(attempts, -1<<31), 1<<31-1))
	})
	if attempts == 0 {
		made.resets = []string{"retry_policy.max_attempts"}
	}
	return made
}

// Retry says how failed attempts are repeated. What the policy leaves out is the queue's. In Client.Update it stays
// as it is, and the zero value resets the whole policy.
func Retry(policy RetryPolicy) TaskOption {
	return checked("retry_policy", func(spec *pb.TaskSpec) error {
		attempts := spec.RetryPolicy.GetMaxAttempts() // of MaxAttempts, given before
		spec.RetryPolicy = &pb.RetryPolicy{}
		err := shape.Write(policy, spec.RetryPolicy)
		if spec.RetryPolicy.MaxAttempts == 0 {
			spec.RetryPolicy.MaxAttempts = attempts
		}
		return err
	})
}

// Priority is 0 to 9; 9 is most urgent.
func Priority(priority int) TaskOption {
	value := int32(min(max(priority, -1<<31), 1<<31-1))
	return option("priority", func(spec *pb.TaskSpec) { spec.Priority = &value })
}

// Key is a FIFO key: tasks of a queue with the same key run in order, one at a time.
func Key(key string) TaskOption {
	return option("key", func(spec *pb.TaskSpec) { spec.Key = key })
}

// Group is the tenant or customer that the task belongs to. Groups share the worker time of a queue.
func Group(group string) TaskOption {
	return option("group", func(spec *pb.TaskSpec) { spec.Group = group })
}

// Cost is what the task counts for in throttles.
func Cost(cost int) TaskOption {
	value := uint32(min(max(cost, 0), 1<<32-1))
	return option("cost", func(spec *pb.TaskSpec) { spec.Cost = &value })
}

// Unique refuses a second task with this key and the same queue, type and group while the first one is not finished.
// The enqueue then returns the first one's id.
func Unique(key string) TaskOption { return UniqueAs(UniqueKey{Key: key}) }

// UniqueAs is Unique with another end, or another effect of the second task.
func UniqueAs(key UniqueKey) TaskOption {
	return checked("unique_key", func(spec *pb.TaskSpec) error {
		spec.UniqueKey = &pb.UniqueKey{}
		return shape.Write(key, spec.UniqueKey)
	})
}

// Retention is how long the completed task and its result are kept. Zero: not at all; a Wait under way still gets the
// result.
func Retention(retention time.Duration) TaskOption {
	return option("result_retention", func(spec *pb.TaskSpec) { spec.ResultRetention = durationpb.New(retention) })
}

// KeepInput says whether the finished task keeps its payload and options; false is for a password, for instance.
func KeepInput(keep bool) TaskOption {
	return option("keep_input", func(spec *pb.TaskSpec) { spec.KeepInput = &keep })
}

// WithSignal sends a signal to the new task, or to the task that holds its unique key. If the holder completes or dies
// without reading the signal, the broker enqueues this task and passes the signal on. The value is encoded like a
// payload.
func WithSignal(name string, value any) TaskOption {
	return checked("signal", func(spec *pb.TaskSpec) error {
		payload, err := encode(value)
		if err != nil {
			return invalid("signal", "%v", err)
		}
		encoded := payload.stepValue()
		spec.Signal = &pb.TaskSignal{Name: name, Data: encoded.GetData(), ContentType: encoded.GetContentType()}
		return nil
	})
}

// Header adds a text for the handler.
func Header(name, value string) TaskOption {
	return option("headers", func(spec *pb.TaskSpec) {
		if spec.Headers == nil {
			spec.Headers = map[string]string{}
		}
		spec.Headers[name] = value
	})
}

// Headers gives the handler these texts, in place of those of earlier options. Client.Update keeps the task's other
// headers, unless the map is empty.
func Headers(headers map[string]string) TaskOption {
	return option("headers", func(spec *pb.TaskSpec) { spec.Headers = maps.Clone(headers) })
}

// Tags are words to find the task by.
func Tags(tags ...string) TaskOption {
	return option("tags", func(spec *pb.TaskSpec) { spec.Tags = tags })
}

// WorkerLabels lets only a worker run the task that has all of these labels. None: any worker.
func WorkerLabels(labels map[string]string) TaskOption {
	return option("worker_labels", func(spec *pb.TaskSpec) { spec.WorkerLabels = maps.Clone(labels) })
}

// ContentType says what the payload is, where the library does not know.
func ContentType(contentType string) TaskOption {
	return option("content_type", func(spec *pb.TaskSpec) { spec.ContentType = contentType })
}

// ToQueue moves a task to another queue. It is for Client.Update alone.
func ToQueue(queue string) TaskOption {
	return option("queue", func(spec *pb.TaskSpec) { spec.Queue = queue })
}

// NewPayload replaces the payload of a task. It is for Client.Update alone.
func NewPayload(payload any) TaskOption {
	return checked("payload", func(spec *pb.TaskSpec) error { return setPayload(spec, payload) })
}

// Reset returns options of a task to their defaults, or removes entries of its maps. It takes the API's names:
// "run_timeout", "retry_policy.max_attempts", "headers.tenant", "worker_labels.gpu" or "named_costs.tokens". It is for
// Client.Update alone.
func Reset(paths ...string) TaskOption {
	return TaskOption{field: "reset", resets: append([]string{}, paths...)}
}

// IfRevision changes a task only if it has this revision (TaskInfo.Revision). It is for Client.Update alone.
func IfRevision(revision int) TaskOption {
	wanted := uint32(min(max(revision, 0), 1<<32-1))
	return TaskOption{field: "revision", revision: &wanted}
}

// A NewTask is a task to be enqueued.
type NewTask struct {
	Queue   string
	Type    string
	Payload any
	Options []TaskOption
}

func setPayload(spec *pb.TaskSpec, value any) error {
	payload, err := encode(value)
	if err != nil {
		return invalid("payload", "%v", err)
	}
	spec.Payload, spec.ContentType = payload.Bytes, payload.ContentType
	return nil
}

func makeSpec(queue, taskType string, payload any, options []TaskOption) (*pb.TaskSpec, error) {
	spec := &pb.TaskSpec{Queue: queue, Type: taskType}
	if err := setPayload(spec, payload); err != nil {
		return nil, err
	}
	for _, option := range options {
		if option.field == "queue" || option.field == "payload" || option.field == "revision" || option.field == "reset" || option.release != nil {
			return nil, invalid(option.field, "ToQueue, ToRelease, NewPayload, Reset and IfRevision apply only to Client.Update")
		}
		if option.set == nil {
			return nil, invalid("options", "must not contain an empty TaskOption")
		}
		if err := option.set(spec); err != nil {
			return nil, invalid(option.field, "%v", err)
		}
	}
	return spec, nil
}

func (t NewTask) spec() (*pb.TaskSpec, error) { return makeSpec(t.Queue, t.Type, t.Payload, t.Options) }

func specsOf(tasks []NewTask) ([]*pb.TaskSpec, error) {
	specs := make([]*pb.TaskSpec, len(tasks))
	for i, task := range tasks {
		spec, err := task.spec()
		if err != nil {
			return nil, ofTask(err, i)
		}
		specs[i] = spec
	}
	return specs, nil
}

// ofTask says of an error which of several tasks it is about.
func ofTask(err error, i int) error {
	if e, ok := err.(*Error); ok {
		named := invalid(fmt.Sprintf("tasks[%d].%s", i, e.Field), "%s", e.Message[len(e.Field)+2:])
		named.cause = e.cause
		return named
	}
	return err
}

// notUTF8 names the text of a task that cannot be sent.
func notUTF8(spec *pb.TaskSpec, i int) error {
	texts := []struct{ field, text string }{
		{"queue", spec.Queue}, {"type", spec.Type}, {"content_type", spec.ContentType}, {"key", spec.Key},
		{"group", spec.Group}, {"unique_key", spec.UniqueKey.GetKey()}, {"cache.key", spec.Cache.GetKey()},
	}
	for name, value := range spec.Headers {
		texts = append(texts, struct{ field, text string }{"headers", name + value})
	}
	for _, tag := range spec.Tags {
		texts = append(texts, struct{ field, text string }{"tags", tag})
	}
	field := "worker_labels"
	for _, text := range texts {
		if !utf8.ValidString(text.text) {
			field = text.field
			break
		}
	}
	return invalid(fmt.Sprintf("tasks[%d].%s", i, field), "must be UTF-8; put binary data in the payload")
}
