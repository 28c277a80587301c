// Package durable replays and records the steps of one run of a handler. It works with encoded values; package penstock
// adds the types.
package durable

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A Host connects a Journal to its worker.
type Host interface {
	// Call retries an RPC while the run lasts, and returns a gRPC status.
	Call(method string, request, response proto.Message) error
	// Abort converts the status that ends the run into the error that decides its outcome. It is called at most once.
	Abort(err error) error
}

// A Journal is one run's view of its task's steps. It is safe for concurrent use.
type Journal struct {
	Root Branch

	host       Host
	delivery   *pb.Delivery
	stored     func() (map[string]*pb.Step, error)
	progressed atomic.Bool
	inFlight   sync.WaitGroup
	abortOnce  sync.Once

	mu       sync.Mutex
	used     map[string]bool
	closed   bool
	aborted  error
	failures []*pb.ApplyStepRequest
}

// NewJournal creates a Journal, which reads the stored steps when the first step begins.
func NewJournal(host Host, delivery *pb.Delivery) *Journal {
	j := &Journal{host: host, delivery: delivery, used: map[string]bool{}}
	j.stored = sync.OnceValues(j.read)
	return j
}

func (j *Journal) read() (map[string]*pb.Step, error) {
	request, response := &pb.ReadStepsRequest{TaskId: j.delivery.TaskId, FencingToken: j.delivery.FencingToken}, &pb.ReadStepsResponse{}
	if err := j.call("ReadSteps", request, response); err != nil {
		return nil, err
	}
	steps := make(map[string]*pb.Step, len(response.Steps))
	for _, step := range response.Steps {
		if step.State != pb.StepState_STEP_STATE_PENDING {
			steps[step.Name] = step
		}
	}
	return steps, nil
}

func (j *Journal) call(method string, request, response proto.Message) error {
	if err := j.Err(); err != nil {
		return err
	}
	if err := j.host.Call("WorkflowService/"+method, request, response); err != nil {
		return j.abort(err)
	}
	return nil
}

func (j *Journal) abort(cause error) error {
	j.abortOnce.Do(func() {
		err := j.host.Abort(cause)
		j.mu.Lock()
		defer j.mu.Unlock()
		j.aborted = err
	})
	return j.Err()
}

// Reject aborts the run because of a mistake that a retry would repeat.
func (j *Journal) Reject(step, problem string) error {
	return j.abort(status.Errorf(codes.InvalidArgument, "step %q: %s", step, problem))
}

// Err returns the error that aborted the run, if any. It decides the outcome even if the handler ignores it.
func (j *Journal) Err() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.aborted
}

// Progressed reports whether this run created a step, which resets the task's count of attempts.
func (j *Journal) Progressed() bool { return j.progressed.Load() }

// Close prevents new steps and waits for those in flight.
func (j *Journal) Close() {
	j.mu.Lock()
	j.closed = true
	j.mu.Unlock()
	j.inFlight.Wait()
}

// Do reserves a name and calls advance with the stored step, which is nil if the step is new.
func (j *Journal) Do(name string, kind pb.StepKind, advance func(stored *pb.Step) error) error {
	j.mu.Lock()
	if j.closed || j.aborted != nil {
		defer j.mu.Unlock()
		return cmp.Or(j.aborted, context.Canceled)
	}
	duplicate := j.used[name]
	j.used[name] = true
	j.inFlight.Add(1)
	j.mu.Unlock()
	defer j.inFlight.Done()

	if duplicate {
		return j.Reject(name, "the name is used twice in one run; give each step its own name")
	}
	// The broker would check the name only after the body has run.
	if name == "" || len(name) > 256 || name[0] == '$' || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return j.Reject(name, `a name must have 1 to 256 bytes of UTF-8, without control characters or a leading "$"`)
	}
	steps, err := j.stored()
	if err != nil {
		return err
	}
	if step := steps[name]; step != nil && step.Kind != kind {
		return j.Reject(name, "it was stored as a "+shape.EnumText(kind.Descriptor(), step.Kind.Number())+" step; use a new name for another kind of step")
	}
	return advance(steps[name])
}

// Apply stores an action and returns its step.
func (j *Journal) Apply(request *pb.ApplyStepRequest) (*pb.Step, error) {
	steps, err := j.stored()
	if err != nil {
		return nil, err
	}
	request.TaskId, request.FencingToken = j.delivery.TaskId, j.delivery.FencingToken
	response := &pb.ApplyStepResponse{}
	if err := j.call("ApplyStep", request, response); err != nil {
		return nil, err
	}
	if steps[request.Name] == nil {
		j.progressed.Store(true)
	}
	return response.Step, nil
}

// DeferFailure keeps the request that stores a failed run step, in case the handler continues and is then suspended.
func (j *Journal) DeferFailure(request *pb.ApplyStepRequest) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.failures = append(j.failures, request)
}

// StoreFailures applies the deferred requests. It requires that Close has returned.
func (j *Journal) StoreFailures() error {
	for _, request := range j.failures {
		if _, err := j.Apply(request); err != nil {
			return err
		}
	}
	return nil
}

// Result returns the value of a completed step other than a fan-out.
func (j *Journal) Result(step *pb.Step) (*pb.StepValue, error) {
	if !step.ResultOmitted {
		return step.Result, nil
	}
	for child, err := range j.Results(step.Name) {
		return child.GetResult(), err
	}
	return nil, j.abort(status.Errorf(codes.DataLoss, "the broker returned no result for step %q", step.Name))
}
