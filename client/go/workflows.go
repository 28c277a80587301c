package penstock

import (
	"context"
	"crypto/rand"
	"time"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A TaskParent is the position of a child in its workflow.
type TaskParent struct {
	TaskID string
	Step   string
	Index  *int // in a fan-out, from 0
}

func parentOf(spec *pb.TaskSpec) *TaskParent {
	if spec.Parent == nil {
		return nil
	}
	parent := &TaskParent{}
	shape.Read(spec.Parent, parent)
	return parent
}

// WorkflowInfo is the progress of a graph or a durable handler.
type WorkflowInfo struct {
	Steps         []StepInfo
	Graph         bool
	UnreadSignals []UnreadSignal // oldest first
	Ending        State          // the state once its children have ended, if that is already decided
}

// StepInfo is the progress of one step.
type StepInfo struct {
	Name      string
	Kind      string // run, sleep, signal, call, map, callback, select or defer
	State     string // pending, running, completed, failed, skipped or cancelled
	StartTime time.Time
	EndTime   time.Time
	WakeTime  time.Time // when a sleep ends or a wait times out
	TaskID    string    // the child of a call, or the first failed child of a fan-out
	Type      string    // the type of the children, or the name of the signal
	Error     *TaskFailure
	TimedOut  bool
	Sender    string // the principal that sent the signal
	Winner    string // the case that ended a select
	Attempts  int    // the failed attempts of a step with its own retries
	Handled   bool   // the handler continued after the failure, which is therefore final

	Retrying    int          // children that are being retried after a failure; 1 for such a step of the handler
	LastFailure *RetriedStep // a recent one of those failures

	// A fan-out is sealed once all its children are enqueued.
	Children, Completed, Failed int
	Sealed                      bool

	// Only the steps of a graph have these fields.
	DependsOn    []string
	When         When
	AllowFailure bool

	// GetWorkflowWithValues sets Value for a completed step, except a sleep, timeout or fan-out.
	Value *ValueView
}

// An UnreadSignal is a signal that no step has received.
type UnreadSignal struct {
	Name     string
	Sender   string
	SendTime time.Time
	Value    *ValueView // set by GetWorkflowWithValues
}

// Signal sends a signal to a task, which buffers it until a step waits for it. The value is encoded like a payload.
// It fails with ErrState if the task is finished.
func (c *Client) Signal(ctx context.Context, id, name string, value any) error {
	_, err := c.signal(ctx, &pb.SignalTaskRequest{TaskId: id, Name: name}, value)
	return err
}

// SignalUnique is Signal for the task that holds a unique key. It returns the id of that task.
func (c *Client) SignalUnique(ctx context.Context, queue, uniqueKey, name string, value any, options ...LookupOption) (string, error) {
	taskType, group, err := checkLookup(queue, uniqueKey, options)
	if err != nil {
		return "", err
	}
	return c.signal(ctx, &pb.SignalTaskRequest{Queue: queue, UniqueKey: uniqueKey, Type: taskType, Group: group, Name: name}, value)
}

func (c *Client) signal(ctx context.Context, request *pb.SignalTaskRequest, value any) (string, error) {
	payload, err := encode(value)
	if err != nil {
		return "", invalid("value", "%v", err)
	}
	request.Value, request.RequestId = payload.stepValue(), rand.Text()
	response, err := ask[pb.SignalTaskResponse](ctx, c, "WorkflowService/SignalTask", request)
	return response.GetTaskId(), err
}

// GetWorkflow returns the steps of a task, without their results.
func (c *Client) GetWorkflow(ctx context.Context, id string) (*WorkflowInfo, error) {
	return c.getWorkflow(ctx, &pb.GetWorkflowRequest{TaskId: id})
}

func (c *Client) getWorkflow(ctx context.Context, request *pb.GetWorkflowRequest) (*WorkflowInfo, error) {
	response, err := ask[pb.GetWorkflowResponse](ctx, c, "WorkflowService/GetWorkflow", request)
	if err != nil {
		return nil, err
	}
	info := &WorkflowInfo{}
	shape.Read(response, info)
	return info, nil
}

// RetryWorkflow retries a dead workflow and keeps its completed steps. Unless fromStep is empty, that step and all later
// ones run again. It also replays a stopped workflow now. The call is not idempotent, so it fails with ErrUnavailable if its response is lost.
func (c *Client) RetryWorkflow(ctx context.Context, id, fromStep string) error {
	request := &pb.RetryWorkflowRequest{TaskId: id, FromStep: fromStep}
	_, err := askUnless[pb.RetryWorkflowResponse](ctx, c, "WorkflowService/RetryWorkflow", request, true)
	return err
}
