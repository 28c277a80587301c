package session

import (
	"container/heap"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
)

// A Reason is why a handler is asked to end.
type Reason int

const (
	NotCancelled Reason = iota
	Cancelled           // somebody cancelled the task
	TimedOut            // its run timeout has passed
	LeaseLost           // the task was given to others: whatever this handler still does, it does beside another
	Shutdown            // the worker ends
)

type state int

const (
	waiting  state = iota // for a slot, or for company
	starting              // has a slot, and waits for the acknowledgement of its start
	running
	givenUp // its outcome is decided, but its handler has not returned
	gone
)

// A Run is one delivery of a task, from its coming until its handler has returned. All but Delivery and Value belongs to
// the core.
type Run struct {
	Delivery *pb.Delivery
	Value    any // the runtime's

	state    state
	arrived  time.Duration
	started  time.Duration
	deadline time.Duration // of the run, then of its end
	index    int           // in deadlines; -1: none
	reason   Reason        // why it was asked to end
	stuck    bool          // given up for its time was over
	replaced bool          // stuck for so long that it occupies only its type's slot
	returned atomic.Bool
	logBytes int
	report   *pb.ProgressReport // as told last; nil: nothing was

	timeoutAt time.Duration // when its run timeout passes; 0: never

	startFrame uint64 // that carried the start of a last attempt
	inHello    bool   // a hello listed it as started
	resumed    bool   // and the broker resumed the session
}

// Ended returns a run for a task that the worker does not hold. The core ignores its reports.
func Ended(delivery *pb.Delivery) *Run { return &Run{Delivery: delivery, state: gone, index: -1} }

// TimedOut reports whether the run timeout has passed.
func (r *Run) TimedOut() bool { return r.reason == TimedOut }

// Checkpoint returns the checkpoint that the session reports for this run, or nil, and its follow-up tasks.
func (r *Run) Checkpoint() ([]byte, []*pb.TaskSpec) {
	return r.report.GetCheckpoint(), r.report.GetFollowUps()
}

// MarkReturned records that the handler has returned, so that a later shutdown leaves its outcome. It needs no lock.
func (r *Run) MarkReturned() { r.returned.Store(true) }

// A Cancel is a handler to be asked to end.
type Cancel struct {
	Run    *Run
	Reason Reason
}

// deadlines is a heap of runs, the next deadline first.
type deadlines []*Run

func (d deadlines) Len() int           { return len(d) }
func (d deadlines) Less(i, j int) bool { return d[i].deadline < d[j].deadline }
func (d deadlines) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].index, d[j].index = i, j
}
func (d *deadlines) Push(run any) {
	run.(*Run).index = len(*d)
	*d = append(*d, run.(*Run))
}
func (d *deadlines) Pop() any {
	last := (*d)[len(*d)-1]
	last.index = -1
	(*d)[len(*d)-1] = nil
	*d = (*d)[:len(*d)-1]
	return last
}

func (d *deadlines) add(run *Run, deadline time.Duration) {
	run.deadline = deadline
	heap.Push(d, run)
}

func (d *deadlines) remove(run *Run) {
	if run.index >= 0 {
		heap.Remove(d, run.index)
	}
}

// prefetch is how many tasks to hold beyond those that run: at least `least`, and for short tasks as many as this worker
// finishes in 10 ms, at most `most`. So slots never wait for the broker, whose answer takes about that long on a bad day,
// and a task that waits here would hardly start sooner elsewhere.
type prefetch struct {
	least, most, value int
	since              time.Duration
	finished           int
	suspended          bool // tasks were handed back; nothing is prefetched until a short task finishes
}

func (p *prefetch) onFinish(now, took time.Duration) {
	const ahead = 10 * time.Millisecond
	if p.suspended && took >= waitMax {
		return
	}
	p.suspended = false
	p.finished++
	passed := now - p.since
	if passed < ahead {
		return
	}
	p.value = min(max(int(time.Duration(p.finished)*ahead/passed), p.least), p.most)
	p.since, p.finished = now, 0
}

// An outcome is one on its way to the broker.
type outcome struct {
	run     *Run
	message *pb.TaskOutcome
	size    int
	started bool
	ran     bool // its handler was called
	sent    bool
	resent  bool // so a refusal may follow from its first copy
	verdict Verdict
	// The last progress and the checkpoint. They are sent again if the connection breaks before the acknowledgement.
	lastReport *pb.ProgressReport
}

// sizeOf is an upper bound of what an outcome takes in a frame.
func sizeOf(message *pb.TaskOutcome) int {
	size := partBytes + len(message.TaskId)
	if completed := message.GetCompleted(); completed != nil {
		size += len(completed.Result) + len(completed.ContentType)
		for _, task := range completed.Enqueue {
			size += 1 + protowire.SizeBytes(proto.Size(task))
		}
	}
	for _, step := range message.GetSnoozed().GetSteps() {
		size += 1 + protowire.SizeBytes(len(step))
	}
	if failure := message.GetFailed().GetError(); failure != nil {
		size += len(failure.Type) + len(failure.Message) + len(failure.Detail) + len(message.GetFailed().Step)
		for _, name := range failure.BaseTypes {
			size += 1 + protowire.SizeBytes(len(name))
		}
	}
	return size
}

func failed(kind, message, detail string) *pb.TaskOutcome {
	return &pb.TaskOutcome{Outcome: &pb.TaskOutcome_Failed_{Failed: &pb.TaskOutcome_Failed{
		Error: &pb.TaskError{Type: kind, Message: message, Detail: detail},
	}}}
}

// Released returns a task to its queue. interrupted says that a shutdown has cut its handler short.
func Released(interrupted bool) *pb.TaskOutcome {
	return &pb.TaskOutcome{Outcome: &pb.TaskOutcome_Released_{Released: &pb.TaskOutcome_Released{Interrupted: &interrupted}}}
}

func cancelled() *pb.TaskOutcome {
	return &pb.TaskOutcome{Outcome: &pb.TaskOutcome_Cancelled_{Cancelled: &pb.TaskOutcome_Cancelled{}}}
}

func timedOut(run *Run) *pb.TaskOutcome {
	return failed("timeout", "the attempt exceeded its run timeout of "+run.Delivery.RunTimeout.AsDuration().String(), "")
}

func isCompleted(message *pb.TaskOutcome) bool { return message.GetCompleted() != nil }

func setDuration(message *pb.TaskOutcome, run *Run, now time.Duration) {
	message.TaskId, message.FencingToken = run.Delivery.TaskId, run.Delivery.FencingToken
	if run.state == running {
		message.RunDuration = durationpb.New(max(now-run.started, time.Microsecond))
	}
}
