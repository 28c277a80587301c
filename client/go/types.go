package penstock

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A State is where a task is in its life.
type State string

// The states of a task.
const (
	Scheduled State = "scheduled" // due later
	Blocked   State = "blocked"   // a workflow that waits for children, a sleep or a signal, or is stopped
	Available State = "available" // waits for a worker
	Running   State = "running"
	Retryable State = "retryable" // waits for its next attempt
	Completed State = "completed"
	Cancelled State = "cancelled"
	Dead      State = "dead" // will not run again by itself
)

// Finished says whether the task is completed, cancelled or dead.
func (s State) Finished() bool { return s == Completed || s == Cancelled || s == Dead }

// A BackoffKind is how the wait after a failed attempt grows.
type BackoffKind string

// The kinds of backoff. Without one it is exponential.
const (
	Exponential BackoffKind = "exponential"
	Linear      BackoffKind = "linear"
	Fixed       BackoffKind = "fixed"
)

// A RetryPolicy says how failed attempts are repeated. What it leaves out is the queue's or the broker's.
type RetryPolicy struct {
	MaxAttempts    int           // runs in all
	InitialBackoff time.Duration // wait before the second attempt, before jitter is applied
	Multiplier     float64       // of an exponential backoff, from attempt to attempt
	MaxBackoff     time.Duration // longest wait
	Jitter         *float64      // the part of the wait that is random, 0 to 1
	Backoff        BackoffKind
}

// A UniqueScope is until when a unique key refuses equals.
type UniqueScope string

// A UniqueConflict is what becomes of a new task whose unique key another one has.
type UniqueConflict string

// The scopes and conflicts of unique keys.
const (
	UntilFinished UniqueScope = "unfinished" // the default
	WhileWaiting  UniqueScope = "waiting"    // until a worker gets it

	Keep     UniqueConflict = "keep"     // the new one is not enqueued; the default
	Replace  UniqueConflict = "replace"  // the first one becomes what the new one is, if it still waits
	Debounce UniqueConflict = "debounce" // the same, and it runs when the new one was to run
)

// A UniqueKey refuses a second task with the same key in the same queue.
type UniqueKey struct {
	Key      string
	Window   time.Duration // refuses equals for so long, whether finished or not; excludes Scope
	Scope    UniqueScope
	Conflict UniqueConflict
}

// A TaskSpec is a task as it was asked for.
type TaskSpec struct {
	Queue           string
	Type            string
	Payload         []byte
	ContentType     string
	Headers         map[string]string
	Priority        *int
	RunTime         time.Time
	Delay           time.Duration
	ExpireTime      time.Time
	StartWithin     time.Duration
	RunTimeout      time.Duration
	LifeTimeout     time.Duration
	RetryPolicy     *RetryPolicy
	UniqueKey       *UniqueKey
	ResultRetention *time.Duration
	KeepInput       *bool
	Tags            []string
	Key             string
	Group           string
	Cost            int
	WorkerLabels    map[string]string
	Workflow        *WorkflowSpec // nil unless the task is a graph
	Parent          *TaskParent   // nil unless a workflow enqueued the task
	Cache           *CachePolicy
	NamedCosts      map[string]int64
	Files           []File // the inputs
}

// A TaskFailure is why an attempt failed.
type TaskFailure struct {
	Type    string // a short name, for instance "*fs.PathError"
	Message string
	Detail  string // a stack, for instance
}

func (f TaskFailure) String() string {
	if f.Type == "" || f.Message == "" {
		return f.Type + f.Message
	}
	return f.Type + ": " + f.Message
}

// An Attempt is one run of a task.
type Attempt struct {
	Number    int
	Worker    string
	StartTime time.Time
	EndTime   time.Time    // zero: it runs
	Outcome   string       // completed, failed, snoozed, released, lost, cancelled or stopped; empty while it runs
	Error     *TaskFailure // set if it failed, was lost, was cancelled or stopped its workflow
}

// Progress is the last report of a task's running attempt, or else of its last attempt.
type Progress struct {
	Percent    float64
	Text       string
	UpdateTime time.Time
	Remaining  time.Duration // of the run, if it goes on as it went; zero: nobody can tell
}

// TaskInfo is the whole story of a task. Of a completed or cancelled one the broker forgets payload and options, unless
// InputKept says otherwise. The unique key, FIFO key, group, tags and parent are always kept.
type TaskInfo struct {
	ID                string `api:"task_id"`
	State             State
	Spec              TaskSpec
	CreateTime        time.Time
	RunTime           time.Time // when it, or its next attempt, is or was due
	EndTime           time.Time
	ForgetTime        time.Time
	Attempt           int // begun so far
	MaxAttempts       int
	Attempts          []Attempt
	Progress          *Progress
	Worker            string
	Result            []byte
	ResultContentType string
	DeadReason        string // attempts_used_up, rejected, expired, dropped, timed_out, quarantined or child_failed
	CancelRequested   bool
	CancelReason      string
	WaitingReason     string // why nobody runs it, if there is an outward reason
	Stuck             bool   // its attempt was given up, but the handler still holds a slot
	Priority          int
	RunTimeout        time.Duration
	Checkpoint        []byte
	Revision          int
	InputKept         bool
	Withheld          bool         // payload, headers, checkpoint and result are left out, for the client lacks the right read-payloads
	LostRuns          int          // consecutive deliveries that were lost with their worker
	Crashes           int          // lost runs that count towards QueueSettings.MaxCrashes
	IsWorkflow        bool         // it is a graph, or has steps or signals; see Client.GetWorkflow
	ListedError       *TaskFailure `api:"last_error"` // replaces Attempts in lists; LastError reads both

	WorkflowStartTime time.Time
	CurrentStep       string // that a workflow is running or waiting for, or else the one that failed; empty between steps
	PreviousStep      string // without a CurrentStep: the step that ended last
	DeadLetterSource  string // the queue from which the task was dead-lettered
	SupersededBy      string // for a dead or dead-lettered task: the newer task with its unique key, which prevents a redrive
	OutputEntries     uint64 // the last position of its output stream

	Release string        // to which an unfinished or dead durable handler is pinned
	Stop    *WorkflowStop // nil unless a durable handler is stopped
	Files   []File        // the outputs of a completed task; omitted in lists

	Snoozed     bool         // it is retryable because its handler snoozed it
	FailingStep *RetriedStep // the first step of a workflow that is being retried after a failure
}

// A RetriedStep describes a failed attempt of a workflow's step, or of one of the step's children.
type RetriedStep struct {
	Step   string
	TaskID string // the child; empty if the step ran inside the handler
	Error  *TaskFailure
}

// A WorkflowStop says why a worker's code cannot continue a durable handler. The workflow keeps its steps and children.
type WorkflowStop struct {
	Reason  string // mismatch, which the broker tries again by itself, or invalid_step, which waits for a retry
	Step    string
	Message string
	Time    time.Time // when it first stopped since its last progress
}

// LastError is why the last attempt that failed did so; nil: none has.
func (t *TaskInfo) LastError() *TaskFailure {
	for _, attempt := range slices.Backward(t.Attempts) {
		if attempt.Error != nil {
			return attempt.Error
		}
	}
	return t.ListedError
}

// A ResultLink is where anybody may read a result, and until when.
type ResultLink struct {
	URL        string `api:"url"`
	ExpireTime time.Time
}

// An EndedError says that a task has ended without a result: it is dead or was cancelled.
type EndedError struct {
	Task *TaskInfo
}

// ErrDead and ErrCancelled are what errors.Is finds in an EndedError.
var (
	ErrDead      = errors.New("the task is dead")
	ErrCancelled = errors.New("the task was cancelled")
)

func (e *EndedError) Error() string {
	text := fmt.Sprintf("penstock: task %s is %s", e.Task.ID, e.Task.State)
	if e.Task.State == Dead {
		text += " (" + strings.NewReplacer("attempts_used_up", "retries exhausted", "_", " ").Replace(e.Task.DeadReason) + ")"
		if failure := e.Task.LastError(); failure != nil {
			text += ": " + failure.String()
		}
	} else if e.Task.CancelReason != "" {
		text += ": " + e.Task.CancelReason
	}
	return text
}

// Is tells ErrDead from ErrCancelled.
func (e *EndedError) Is(target error) bool {
	return target == ErrDead && e.Task.State == Dead || target == ErrCancelled && e.Task.State == Cancelled
}

// Enqueued is what became of a new task.
type Enqueued struct {
	ID        string `api:"task_id"` // of the new task, or of the one that has the same unique key or cache key
	Duplicate bool   // nothing was enqueued: ID has the same unique key or cache key
	Replaced  bool   // and has become what this task was to be

	// Cache is nil without the option Cache.
	Cache *CacheLookup
	// Spooled reports that EnqueueOrSpool wrote the task to the local disk. The other fields are then empty.
	Spooled bool `api:"-"`
}

// A LogLine is a line that a handler logged.
type LogLine struct {
	Time    time.Time // by the worker's clock
	Attempt int
	Text    string
}

// TaskLog is what the handlers of a task logged.
type TaskLog struct {
	Lines        []LogLine // oldest first
	LastPosition uint64    // Client.Log with it answers what came later
	Truncated    bool      // lines were dropped, for there were too many
}

// A TaskFilter names tasks: those that everything that is set fits.
type TaskFilter struct {
	Queue           string // a list without it covers all queues; required otherwise
	States          []State
	Type            string
	Tag             string
	Key             string
	Group           string
	StartCreateTime time.Time // accepted by the broker at this time or later
	EndCreateTime   time.Time // accepted before this time
	Error           string    // a text in the type or message of the last attempt's error
	Where           string    // a condition on JSON payloads: payload.customer == 42
	Parent          string    // the id of the workflow that enqueued them
	Workflows       bool      // only tasks with TaskInfo.IsWorkflow

	// Text selects tasks that contain it in their ID, type, tags, keys, group or last error, ignoring ASCII case.
	// Bulk.Start accepts it only for a dry run.
	Text string
	// SearchPayloads also searches payloads for Text, which requires the read-payloads permission.
	SearchPayloads bool
	// UniqueKey selects the tasks with this unique key, whether or not they still hold it.
	UniqueKey string
	// Release selects the workflows that are pinned to this release.
	Release string
	// Stopped selects only workflows with TaskInfo.Stop.
	Stopped bool
	// Worker selects running tasks with this TaskInfo.Worker.
	Worker string
}

// A TaskPage is a part of a list.
type TaskPage struct {
	Tasks         []TaskInfo // without payloads, results and attempts
	NextPageToken string     // empty: these were the last
}

// A TimeEstimate is a time from now that is not known exactly.
type TimeEstimate struct {
	Expected time.Duration
	Low      time.Duration
	High     time.Duration
}

// A QueuePosition is how many tasks run before another.
type QueuePosition struct {
	Expected uint64
	Low      uint64
	High     uint64
}

// A WaitReason is one thing that keeps a task from running.
type WaitReason struct {
	Code     string   // for programs, for instance "throttled", "prefetched" or "suspect"; new ones may come
	Text     string   // the same in a sentence
	TaskIDs  []string // in its way
	Throttle string
	EndTime  time.Time // when it ends by itself
}

// An Explanation is why a task does not run.
type Explanation struct {
	State    State
	Reasons  []WaitReason   // what to do about it first; none: the task has started, is finished or is next in line
	Position *QueuePosition // while it waits
	StartsIn *TimeEstimate  // nil: nobody can tell
	Cache    string         // says whether the result of an unfinished task with the option Cache will be cached
	TaskID   string
}

// A FinishedTask is what Client.Subscribe tells of a task that has finished.
type FinishedTask struct {
	ID         string `api:"task_id"`
	State      State
	Type       string
	Attempt    int
	Time       time.Time
	DeadReason string
}

// An Update has tasks that finished since the one before.
type Update struct {
	Tasks []FinishedTask `api:"events"`
	// Missed is how many more finished and are not told, for this reader was too slow.
	Missed uint64
	// Gap says that the connection was lost before these: what finished meanwhile is not told.
	Gap bool `api:"-"`
}
