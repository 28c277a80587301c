// Package durable replays and records the steps of one run of a handler, as docs/reference/step-protocol.md specifies. It
// works with encoded values; package penstock adds the types.
//
// A goroutine that calls a step sends its own requests and then parks. One scheduler goroutine per run decides which
// parked call continues. Unexported methods require Journal.mu unless they say otherwise.
package durable

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/goroutines"
	"penstock.internal/penstock/internal/output"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

// Grace bounds the waits for something that the handler is expected to do.
const Grace = 2 * time.Second

// A Host connects a Journal to its worker.
type Host interface {
	// Call retries an RPC while the run lasts, and returns a gRPC status.
	Call(method string, request, response proto.Message) error
	// Abort converts the status that ends the run into the error that decides its outcome. It is called at most once.
	// ErrSuspended instead of a status asks for another run.
	Abort(err error) error
	// Log adds text to the task's log.
	Log(at time.Time, text string)
	// ReportCost adds to the run's costs.
	ReportCost(unit string, amount uint64)
	// Output returns the run's stream, or nil if it has emitted nothing.
	Output() *output.Stream
	// Warn reports a problem of the handler's code.
	Warn(code warning.Code, step, problem string)
}

// A Start describes how a run began.
type Start struct {
	Time       time.Time
	Goroutine  goroutines.ID // 0 if the handler has no goroutine of its own
	Generation uint64        // of the goroutine snapshots
	Profile    *Profile
}

// A Journal is one run's view of its task's steps. It is safe for concurrent use.
type Journal struct {
	ctx        context.Context
	host       Host
	delivery   *pb.Delivery
	start      Start
	load       func() error
	progressed atomic.Bool
	unwinding  atomic.Bool
	inFlight   sync.WaitGroup
	abortOnce  sync.Once
	aborted    atomic.Pointer[error]
	wake       chan struct{}

	mu         sync.Mutex
	history    history
	team       team
	gate       gate
	polls      pollState
	logs       heldLogs
	suspension *suspension
	used       map[string]bool
	added      []string // the names that no earlier run has used
	open       []*Call
	bodies     map[goroutines.ID]*Body
	failures   []*Failure
	unhandled  []*Failure
	requests   int  // ApplyStep calls in flight
	holds      int  // reasons to deliver nothing for now
	abandoned  bool // a wait has returned without its outcome
	hadChoice  bool // a select statement may have decided the path
	closed     bool
}

// NewJournal creates a Journal, which reads the stored steps when the first step begins. ctx ends with the run.
func NewJournal(ctx context.Context, host Host, delivery *pb.Delivery, start Start) *Journal {
	j := &Journal{
		ctx: ctx, host: host, delivery: delivery, start: start, wake: make(chan struct{}, 1),
		team: newTeam(start), used: map[string]bool{}, bodies: map[goroutines.ID]*Body{},
		logs: heldLogs{replaying: delivery.HasSteps},
	}
	j.load = sync.OnceValue(j.read)
	return j
}

// read runs without the lock.
func (j *Journal) read() error {
	response, err := j.readSteps("")
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.history, j.gate = newHistory(response), newGate(response.Steps)
	j.logs.load(response)
	go j.schedule()
	return nil
}

// readSteps runs without the lock.
func (j *Journal) readSteps(resultsFrom string) (*pb.ReadStepsResponse, error) {
	request := &pb.ReadStepsRequest{TaskId: j.delivery.TaskId, FencingToken: j.delivery.FencingToken, Ordered: true, ResultsFrom: resultsFrom}
	response := &pb.ReadStepsResponse{}
	return response, j.call("ReadSteps", request, response)
}

// call runs without the lock.
func (j *Journal) call(method string, request, response proto.Message) error {
	if err := j.Err(); err != nil {
		return err
	}
	if err := j.host.Call("WorkflowService/"+method, request, response); err != nil {
		return j.abort(err)
	}
	return nil
}

// apply sends a request and records its response. It releases the lock meanwhile.
func (j *Journal) apply(request *pb.ApplyStepRequest, handled []*Failure) (err error) {
	request.TaskId, request.FencingToken = j.delivery.TaskId, j.delivery.FencingToken
	for _, failure := range handled {
		request.Handled = append(request.Handled, failure.Step)
	}
	response := &pb.ApplyStepResponse{}
	if run := request.GetRun(); run != nil && run.Error == nil {
		j.keepOutput()
	}
	j.requests++
	j.unlocked(func() {
		if err = j.flushOutput(); err == nil {
			err = j.call("ApplyStep", request, response)
		}
	})
	j.requests--
	if err == nil {
		j.history.record(response)
		j.markHandled(handled)
	}
	j.notify()
	return err
}

func (j *Journal) unlocked(action func()) {
	j.mu.Unlock()
	defer j.mu.Lock()
	action()
}

// notify wakes the scheduler. It needs no lock.
func (j *Journal) notify() {
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// abort needs no lock.
func (j *Journal) abort(cause error) error {
	j.abortOnce.Do(func() {
		err := j.host.Abort(cause)
		j.aborted.Store(&err)
		j.notify()
	})
	return j.Err()
}

// Reject aborts the run because of a mistake that a retry would repeat.
func (j *Journal) Reject(step, problem string) error {
	return j.abort(status.Errorf(codes.InvalidArgument, "step %q: %s", step, problem))
}

// FailAttempt aborts the run with an error that the handler must not act on, because a replay would not see it again.
func (j *Journal) FailAttempt(err error) {
	j.abortOnce.Do(func() {
		j.aborted.Store(&err)
		j.notify()
	})
}

// Err returns the error that aborted the run, if any. It decides the outcome even if the handler ignores it.
func (j *Journal) Err() error {
	if err := j.aborted.Load(); err != nil {
		return *err
	}
	return nil
}

// stopped returns why the run cannot continue, or nil.
func (j *Journal) stopped() error {
	switch {
	case j.Err() != nil:
		return j.Err()
	case j.ctx.Err() != nil:
		return context.Cause(j.ctx)
	case j.closed:
		return context.Canceled
	}
	return nil
}

// Progressed reports whether this run has reset the task's count of attempts.
func (j *Journal) Progressed() bool { return j.progressed.Load() }

// An Ending is how the steps affect the outcome of a run. At most one field is set.
type Ending struct {
	Awaited []string // the task is suspended on these steps
	Rerun   bool     // the suspension was premature
	Failure *Failure // the handler returned this failure
}

// Close ends the waits, lets the bodies finish, and interprets what the handler returned. matches reports whether that
// includes a given error, and final says whether it ends the task. Check Err afterwards.
func (j *Journal) Close(final bool, matches func(error) bool) Ending {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.closed = true
	j.EndUnwinding()
	j.notify()
	failure := j.returnedFailure(matches)
	j.unlocked(j.inFlight.Wait)
	defer j.endReplayLogs()
	j.checkRenames()
	if s := j.suspension; s != nil && (failure == nil || failure.Handled || s.refusedStep) {
		return j.finishSuspension(matches(ErrSuspended))
	}
	if final {
		j.checkEnd()
	}
	return Ending{Failure: failure}
}
