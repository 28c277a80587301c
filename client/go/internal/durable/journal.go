// Package durable replays and records the steps of one run of a handler, as docs/reference/step-protocol.md specifies. It
// works with encoded values; package penstock adds the types.
//
// A branch that calls a step sends its own requests and then parks. Once all branches are in the library, one scheduler
// goroutine per run decides which parked call continues. Unexported methods require Journal.mu unless they say otherwise.
package durable

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/output"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
)

// Grace bounds the waits for something that the handler is expected to do.
const Grace = 2 * time.Second

// A Host connects a Journal to its worker.
type Host interface {
	// Call retries an RPC until the context ends, and returns a gRPC status.
	Call(ctx context.Context, method string, request, response proto.Message) error
	// Abort converts a status that ends the run into the error that decides its outcome.
	Abort(err error) error
	// Stop returns the error that stops the workflow.
	Stop(reason pb.StopReason, step, problem string) error
	// Cancel ends the handler's context.
	Cancel(cause error)
	// RestartTimeout starts the run timeout again.
	RestartTimeout(timeout time.Duration)
	// Log adds text to the task's log.
	Log(at time.Time, text string)
	// ReportCost adds to the run's costs.
	ReportCost(unit string, amount uint64)
	// Output returns the run's stream, or nil if it has emitted nothing.
	Output() *output.Stream
}

// Options describe a run.
type Options struct {
	Start time.Time
	// Drain ends when the worker starts to drain.
	Drain context.Context
	// MayHold lets short waits keep the run alive.
	MayHold bool
	// AnyGoroutine is for a test that calls its handler directly, so that nobody has called AllowSteps.
	AnyGoroutine bool
}

// A Journal is one run's view of its task's steps. It is safe for concurrent use.
type Journal struct {
	ctx        context.Context
	host       Host
	delivery   *pb.Delivery
	options    Options
	load       func() error
	progressed atomic.Bool
	inFlight   sync.WaitGroup
	wake       chan struct{}

	mu        sync.Mutex
	changed   sync.Cond
	history   history
	gate      gate
	patches   patches
	polls     pollState
	logs      heldLogs
	root      *branch
	branches  map[*branch]bool // those of Parallel that have not returned
	running   int              // branches that are in the application's code
	holds     int              // other reasons to resume no call for now
	movedTime time.Time        // when a branch last entered or left the library
	used      map[string]bool
	lastUsed  string
	open      []*Call
	bodies    map[*Body]bool
	failures  []*Failure
	unhandled []*Failure
	requests  int  // ApplyStep calls in flight
	cut       bool // the end of the run has interrupted a step
	ending    Ending
	closed    bool
}

// NewJournal creates a Journal, which reads the stored steps when the first step begins. ctx ends with the run.
func NewJournal(ctx context.Context, host Host, delivery *pb.Delivery, options Options) *Journal {
	j := &Journal{
		ctx: ctx, host: host, delivery: delivery, options: options, wake: make(chan struct{}, 1),
		history: history{seenTime: options.Start}, logs: heldLogs{replaying: delivery.HasSteps},
		root: &branch{cancel: host.Cancel}, branches: map[*branch]bool{}, running: 1,
		used: map[string]bool{}, bodies: map[*Body]bool{},
	}
	if delivery.FirstStep != "" {
		j.gate.expected = []*pb.Step{{Name: delivery.FirstStep}}
	}
	j.changed.L, j.load = &j.mu, sync.OnceValue(j.read)
	return j
}

// read takes the lock.
func (j *Journal) read() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	response, err := j.readSteps("")
	if err != nil {
		return err
	}
	j.history.load(response)
	j.gate, j.patches = newGate(response), newPatches(response)
	j.logs.load(response)
	go j.schedule()
	return nil
}

// readSteps releases the lock meanwhile.
func (j *Journal) readSteps(resultsFrom string) (*pb.ReadStepsResponse, error) {
	request := &pb.ReadStepsRequest{TaskId: j.delivery.TaskId, FencingToken: j.delivery.FencingToken, Ordered: true, ResultsFrom: resultsFrom}
	response := &pb.ReadStepsResponse{}
	return response, j.call(j.ctx, resultsFrom, "ReadSteps", request, response)
}

// call releases the lock meanwhile. Any error but the end of the context halts the run.
func (j *Journal) call(ctx context.Context, step, method string, request, response proto.Message) (err error) {
	j.unlocked(func() { err = j.host.Call(ctx, "WorkflowService/"+method, request, response) })
	switch code := status.Code(err); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return cmp.Or(j.stopped(), ctx.Err())
	case code == codes.FailedPrecondition:
		return j.mismatch(step, status.Convert(err).Message())
	case code == codes.InvalidArgument, code == codes.Unimplemented, rpc.MessageLimit(err) > 0:
		return j.refuse(step, status.Convert(err).Message())
	}
	return j.halt(j.host.Abort(err))
}

// describeRun adds the lease to a request, and the decisions of the handler that a replay must repeat.
func (j *Journal) describeRun(request *pb.ApplyStepRequest, handled []*Failure) {
	request.TaskId, request.FencingToken = j.delivery.TaskId, j.delivery.FencingToken
	request.Patches = slices.Sorted(maps.Keys(j.patches.unstored))
	for _, failure := range handled {
		request.Handled = append(request.Handled, failure.Step)
	}
}

// apply sends a request and records its response. It releases the lock meanwhile.
func (j *Journal) apply(ctx context.Context, request *pb.ApplyStepRequest, handled []*Failure) error {
	if run := request.GetRun(); run != nil && run.Error == nil {
		j.keepOutput()
	}
	j.requests++
	defer func() { j.requests--; j.notify() }()
	if err := j.flushOutput(); err != nil {
		return err
	}
	j.describeRun(request, handled)
	response := &pb.ApplyStepResponse{}
	if err := j.call(ctx, request.Name, "ApplyStep", request, response); err != nil {
		return err
	}
	j.history.record(response)
	j.markHandled(handled)
	if response.Step != nil {
		j.patches.markStored(request.Patches)
	}
	if timeout := response.RunTimeout.AsDuration(); timeout > 0 {
		j.host.RestartTimeout(timeout)
	}
	return nil
}

func (j *Journal) unlocked(action func()) {
	j.mu.Unlock()
	defer j.mu.Lock()
	action()
}

// notify wakes the scheduler. It needs no lock.
func (j *Journal) notify() {
	j.changed.Broadcast()
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// Progressed reports whether this run has reset the task's count of attempts.
func (j *Journal) Progressed() bool { return j.progressed.Load() }
