package penstock

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// Ptr returns a pointer to a value, like the built-in new.
//
//go:fix inline
func Ptr[T any](value T) *T { return new(value) }

// A Durability is when an enqueue is acknowledged.
type Durability string

// An OverflowPolicy is what becomes of an enqueue to a full queue.
type OverflowPolicy string

// A DeadKeyPolicy is what becomes of the FIFO key of a dead task.
type DeadKeyPolicy string

// What a queue may be set to. The first of each is the default.
const (
	Sync    Durability = "sync"    // after fsync
	Relaxed Durability = "relaxed" // once the operating system has it, with fsync within 100 ms

	RejectNew  OverflowPolicy = "reject"
	DropOldest OverflowPolicy = "drop_oldest" // those that have waited longest die for it

	ReleaseKey DeadKeyPolicy = "release" // the next task of the key runs
	BlockKey   DeadKeyPolicy = "block"   // the key waits until the dead task is done or deleted
)

// QueueSettings say what a queue does where its tasks say nothing else, and when it is full. What is not set has its
// default (Create) or stays as it is (Update).
type QueueSettings struct {
	Durability         Durability
	RetryPolicy        *RetryPolicy   // unset fields are kept; a pointer to the zero value resets all
	RunTimeout         time.Duration  // longest run of one attempt
	ResultRetention    *time.Duration // how long completed tasks are kept
	CancelledRetention *time.Duration // cancelled ones; below 0: as long as completed ones
	DeadRetention      *time.Duration // dead ones
	MaxWaiting         *int           // tasks that may wait; 0: no limit
	MaxWaitingBytes    *int           // bytes of them; 0: no limit
	OverflowPolicy     OverflowPolicy
	DeadKeyPolicy      DeadKeyPolicy
	GroupWeights       map[string]float64 // other groups keep their weights; an empty map removes all
	KeepInput          *bool              // of tasks that are completed or cancelled
	MaxCrashes         int                // how often a task may crash workers before it is quarantined
	// LateThreshold is how long a task may wait before the queue is reported as late. Default: 1 min; 0: never.
	LateThreshold *time.Duration
	// DeadLetterQueue receives the tasks that run out of attempts, which otherwise become dead. "" removes it.
	DeadLetterQueue *string
	// The unset fields of Events are kept. A pointer to the zero value turns events off.
	Events *EventSettings
	// Enqueues fail if they would raise QueueStats.StoredBytes above MaxStoredBytes. 0: the broker's limit applies.
	MaxStoredBytes *int64
	// MaxRetention caps the retention of completed and cancelled tasks and cached results. 0: the broker's limit applies.
	MaxRetention *time.Duration

	// Reset names the settings that Update and Upsert return to the broker's defaults, as in Queue.ChosenSettings:
	// "run_timeout", "retry_policy.max_attempts", "events.include_result" or "group_weights.acme".
	Reset []string `api:"-"`
}

// EventSettings make a queue enqueue a CloudEvent whenever one of its tasks finishes.
type EventSettings struct {
	Queue         string  // receives the events; must exist
	States        []State // any of completed, cancelled and dead; default: all three
	IncludeResult bool
}

// A QueuePart is the tasks of a queue that are of one type, group or FIFO key. In a QueuePause, the zero value is the whole
// queue.
type QueuePart struct {
	Type  string
	Group string
	Key   string
}

// A QueuePause is a part of a queue of which no task is handed out.
type QueuePause struct {
	QueuePart
	EndTime time.Time // when it ends by itself; zero: Resume ends it
	Cooled  bool      // a handler asked for it
}

// QueueStats is how many tasks a queue has, and had.
type QueueStats struct {
	Scheduled      int
	Available      int
	Running        int
	Retryable      int
	Blocked        int
	Dead           int
	EnqueuedTotal  int
	CompletedTotal int
	FailedTotal    int // attempts
	CancelledTotal int
	DeadTotal      int           // times that a task died
	OldestAge      time.Duration // of the task that has been available for longest
	EnqueueRate    float64       // a second
	FinishRate     float64       // a second
	UnhandledTypes []string      // that wait, and no connected worker handles
	WaitingBytes   int           // counted while there is a MaxWaitingBytes
	DrainedIn      *TimeEstimate // when all that is due will have run; nil: nobody can tell
	Suspects       int           // tasks that are suspected of crashing workers
	Cache          *CacheStats   // nil if the result cache is unused

	StoredBytes           int64 // of unfinished and retained tasks, including results, logs and steps
	StoredBytesIncomplete bool  // the broker is still counting older tasks
	DeadLettered          int   // available tasks that came from Queue.DeadLetterSources
	DeadLettersUnhandled  bool  // some of them have no worker

	Releases []ReleaseStats // to which unfinished tasks are pinned; at most 100, those without a worker first
	Stopped  int            // workflows with TaskInfo.Stop
}

// ReleaseStats is the work that a release has left in one queue.
type ReleaseStats struct {
	Release string
	Tasks   int // unfinished
	Workers int // connected
}

// A Queue is a named set of tasks with common settings.
type Queue struct {
	Name       string
	Settings   QueueSettings // those in force
	Paused     bool          // as a whole
	Draining   bool          // takes no new tasks
	CreateTime time.Time
	Stats      QueueStats
	Pauses     []QueuePause
	Findings   []Finding // what `penstock status` reports about this queue

	DeadLetterSources []string // the queues that have this one as their DeadLetterQueue
	ChosenSettings    []string // set for this queue, such as "retry_policy.max_attempts"; the others follow the broker
}

// A Finding is a current condition that an operator should know about; see docs/reference/findings.md.
type Finding struct {
	Code     string
	Severity string // problem or notice
	Subject  string
	Type     string // the task type, if the finding concerns only one
	Cause    string
	Command  string // to run next
}

// A HeldKey is a FIFO key that a task holds: the others of the key wait for that one.
type HeldKey struct {
	Key       string
	TaskID    string
	State     State     // of that task
	RunTime   time.Time // when it runs again
	Waiting   int       // tasks behind it
	DrainedIn *TimeEstimate
	Pause     *QueuePause
}

// Queues makes, steers and shows queues; see Client.Queues.
type Queues struct{ client *Client }

// Queues has the calls about queues. All but Create and Upsert fail with ErrNotFound where there is no such queue.
func (c *Client) Queues() Queues { return Queues{c} }

func queueOf(queue *pb.Queue, err error) (*Queue, error) {
	if err != nil {
		return nil, err
	}
	made := &Queue{}
	shape.Read(queue, made)
	if queue.GetSettings().GetDeadLetterQueue() == "" {
		made.Settings.DeadLetterQueue = nil
	}
	return made, nil
}

// Create makes a queue with settings. One appears with its first task, too. ErrExists: there is one, perhaps of this very
// call, when its answer got lost.
func (q Queues) Create(ctx context.Context, name string, settings QueueSettings) (*Queue, error) {
	queue, err := settings.write(name)
	if err != nil {
		return nil, err
	}
	response, err := ask[pb.CreateQueueResponse](ctx, q.client, "AdminService/CreateQueue", &pb.CreateQueueRequest{Queue: queue})
	return queueOf(response.GetQueue(), err)
}

// Update changes only the settings that are set or named in Reset, for what is enqueued, fails or ends from now on.
func (q Queues) Update(ctx context.Context, name string, settings QueueSettings) (*Queue, error) {
	return q.update(ctx, name, settings, false)
}

// Upsert is Update, but creates a missing queue. Many processes may call it at once.
func (q Queues) Upsert(ctx context.Context, name string, settings QueueSettings) (*Queue, error) {
	return q.update(ctx, name, settings, true)
}

func (q Queues) update(ctx context.Context, name string, settings QueueSettings, allowMissing bool) (*Queue, error) {
	queue, err := settings.write(name)
	if err != nil {
		return nil, err
	}
	paths, err := updateMask(queue.Settings, shape.Set(settings), settings.Reset)
	if err != nil {
		return nil, invalid("settings", "%v", err)
	}
	request := &pb.UpdateQueueRequest{Queue: queue, UpdateMask: &fieldmaskpb.FieldMask{}, AllowMissing: allowMissing}
	for _, path := range paths {
		request.UpdateMask.Paths = append(request.UpdateMask.Paths, "settings."+path)
	}
	response, err := ask[pb.UpdateQueueResponse](ctx, q.client, "AdminService/UpdateQueue", request)
	return queueOf(response.GetQueue(), err)
}

func (s QueueSettings) write(name string) (*pb.Queue, error) {
	queue := &pb.Queue{Name: name, Settings: &pb.QueueSettings{}}
	if err := shape.Write(s, queue.Settings); err != nil {
		return nil, invalid("settings", "%v", err)
	}
	if s.CancelledRetention != nil && *s.CancelledRetention < 0 {
		queue.Settings.CancelledRetention = nil
	}
	return queue, nil
}

// Get shows a queue.
func (q Queues) Get(ctx context.Context, name string) (*Queue, error) {
	response, err := ask[pb.GetQueueResponse](ctx, q.client, "AdminService/GetQueue", &pb.GetQueueRequest{Name: name})
	return queueOf(response.GetQueue(), err)
}

// List shows all queues in the order of their names. An error is the last that is told.
func (q Queues) List(ctx context.Context) iter.Seq2[*Queue, error] {
	return all[Queue](func(token string) ([]*pb.Queue, string, error) {
		request := &pb.ListQueuesRequest{PageSize: pageMax, PageToken: token}
		response, err := ask[pb.ListQueuesResponse](ctx, q.client, "AdminService/ListQueues", request)
		return response.GetQueues(), response.GetNextPageToken(), err
	})
}

// Pause hands out nothing more of a queue until Resume. What runs goes on, and enqueues are accepted.
func (q Queues) Pause(ctx context.Context, name string) error {
	return q.pause(ctx, name, QueuePart{}, 0)
}

// PauseFor is Pause for a limited time.
func (q Queues) PauseFor(ctx context.Context, name string, duration time.Duration) error {
	if duration <= 0 {
		return invalid("duration", "must be positive, got %v; call Pause to pause until Resume", duration)
	}
	return q.pause(ctx, name, QueuePart{}, duration)
}

// PausePart pauses a part of a queue; or, with a time other than 0, for so long.
func (q Queues) PausePart(ctx context.Context, name string, part QueuePart, duration time.Duration) error {
	if part == (QueuePart{}) {
		return invalid("part", "is empty; set Type, Group or Key, or call Pause or PauseFor for the whole queue")
	}
	return q.pause(ctx, name, part, duration)
}

func (q Queues) pause(ctx context.Context, name string, part QueuePart, duration time.Duration) error {
	request := &pb.PauseQueueRequest{Name: name}
	switch {
	case len(shape.Set(part)) > 1:
		return errTwoParts
	case part.Type != "":
		request.Part = &pb.PauseQueueRequest_Type{Type: part.Type}
	case part.Group != "":
		request.Part = &pb.PauseQueueRequest_Group{Group: part.Group}
	case part.Key != "":
		request.Part = &pb.PauseQueueRequest_Key{Key: part.Key}
	}
	if duration != 0 {
		request.Duration = durationpb.New(duration)
	}
	_, err := ask[pb.PauseQueueResponse](ctx, q.client, "AdminService/PauseQueue", request)
	return err
}

var errTwoParts = invalid("part", "set one of Type, Group and Key")

// Resume ends a pause and a drain. It also ends, before its time, what a handler asked to leave alone.
func (q Queues) Resume(ctx context.Context, name string) error {
	return q.resume(ctx, name, QueuePart{})
}

// ResumePart ends the pause of a part of a queue; other pauses stay.
func (q Queues) ResumePart(ctx context.Context, name string, part QueuePart) error {
	if part == (QueuePart{}) {
		return invalid("part", "is empty; set Type, Group or Key, or call Resume for the whole queue")
	}
	return q.resume(ctx, name, part)
}

func (q Queues) resume(ctx context.Context, name string, part QueuePart) error {
	request := &pb.ResumeQueueRequest{Name: name}
	switch {
	case len(shape.Set(part)) > 1:
		return errTwoParts
	case part.Type != "":
		request.Part = &pb.ResumeQueueRequest_Type{Type: part.Type}
	case part.Group != "":
		request.Part = &pb.ResumeQueueRequest_Group{Group: part.Group}
	case part.Key != "":
		request.Part = &pb.ResumeQueueRequest_Key{Key: part.Key}
	}
	_, err := ask[pb.ResumeQueueResponse](ctx, q.client, "AdminService/ResumeQueue", request)
	return err
}

// Drain accepts no enqueues until Resume: they fail with ErrState. What the queue has is run.
func (q Queues) Drain(ctx context.Context, name string) error {
	_, err := ask[pb.DrainQueueResponse](ctx, q.client, "AdminService/DrainQueue", &pb.DrainQueueRequest{Name: name})
	return err
}

// Purge deletes all that waits, and returns how much that was. What runs or is finished stays.
func (q Queues) Purge(ctx context.Context, name string) (int, error) {
	response, err := ask[pb.PurgeQueueResponse](ctx, q.client, "AdminService/PurgeQueue", &pb.PurgeQueueRequest{Name: name})
	return int(response.GetPurged()), err
}

// Delete deletes a queue. ErrState: it has tasks.
func (q Queues) Delete(ctx context.Context, name string) error { return q.delete(ctx, name, false) }

// DeleteWithTasks deletes a queue and all that waits or is dead in it. ErrState: tasks of it run.
func (q Queues) DeleteWithTasks(ctx context.Context, name string) error {
	return q.delete(ctx, name, true)
}

func (q Queues) delete(ctx context.Context, name string, force bool) error {
	_, err := ask[pb.DeleteQueueResponse](ctx, q.client, "AdminService/DeleteQueue", &pb.DeleteQueueRequest{Name: name, Force: force})
	return err
}

// Keys shows the FIFO keys of a queue that a task holds. An error is the last that is told.
func (q Queues) Keys(ctx context.Context, name string) iter.Seq2[*HeldKey, error] {
	return all[HeldKey](func(token string) ([]*pb.HeldKey, string, error) {
		request := &pb.ListKeysRequest{Queue: name, PageSize: pageMax, PageToken: token}
		response, err := ask[pb.ListKeysResponse](ctx, q.client, "AdminService/ListKeys", request)
		return response.GetKeys(), response.GetNextPageToken(), err
	})
}

// ReleaseKey takes a key from the task that holds it while that waits for its next attempt or is dead: the next task of
// the key runs.
func (q Queues) ReleaseKey(ctx context.Context, name, key string) error {
	_, err := ask[pb.ReleaseKeyResponse](ctx, q.client, "AdminService/ReleaseKey", &pb.ReleaseKeyRequest{Queue: name, Key: key})
	return err
}

// The most that a page has.
const pageMax = 1000

// all tells what a list has, which comes in pages.
func all[Item any, Message proto.Message](page func(token string) ([]Message, string, error)) iter.Seq2[*Item, error] {
	return func(yield func(*Item, error) bool) {
		for token := ""; ; {
			messages, next, err := page(token)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, message := range messages {
				item := new(Item)
				shape.Read(message, item)
				if !yield(item, nil) {
					return
				}
			}
			if next == "" {
				return
			}
			token = next
		}
	}
}
