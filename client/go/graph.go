package penstock

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A Source is the name of a step, which stands for its result, or one of the constants below.
type Source = string

// The sources that are not steps.
const (
	FromInput Source = "$input" // the workflow's payload
	FromError Source = "$error" // the first failure, as a JSON object with step, task_id, type and message
	FromItem  Source = "$item"  // the element of ForEach
)

// FromInputField is a field of the workflow's JSON payload. Dots select nested fields, as in "customer.id".
func FromInputField(path string) Source { return FromInput + "." + path }

// When is the condition for running a step of a graph.
type When string

// The conditions, which are decided once all dependencies have ended.
const (
	OnSuccess When = "success" // the default
	OnFailure When = "failure" // a direct or indirect dependency failed
	Always    When = "always"  // even if the workflow was cancelled
)

// StepOptions connect a step to the rest of its graph. A step that is used as a Source is also a dependency.
type StepOptions struct {
	DependsOn    []string          // the steps that must end first
	Input        Source            // becomes the payload
	Inputs       map[string]Source // set or replace fields of the JSON payload
	ForEach      Source            // a JSON array; the step runs one task per element
	When         When
	AllowFailure bool // a failure counts as a null result
	MaxFailures  int  // with ForEach: how many tasks may fail

	// FilesFrom gives the step's tasks input files: the outputs of steps, or the workflow's inputs with FromInput.
	FilesFrom []Source
}

// A Workflow builds a graph of steps that the broker runs. Its methods return the step's name for use in StepOptions. An
// invalid graph fails its enqueue with ErrInvalid.
type Workflow struct {
	// Name serves as the task type in lists, metrics and throttles.
	Name string
	// Output is the step whose result and files become the workflow's. Default: the last step that runs on success, unless it
	// has ForEach.
	Output string
	// FailFast makes the first failure cancel the other steps, except for OnFailure and Always steps.
	FailFast bool

	steps []*pb.WorkflowStep
	err   error // of the first step that could not be encoded
}

// Add adds a step that runs a task, which may be another workflow. A task without a queue uses the workflow's.
func (w *Workflow) Add(name string, task NewTask, options ...StepOptions) string {
	spec, err := task.spec()
	if err == nil && slices.ContainsFunc(spec.Files, needsUpload) {
		err = invalid("files", "a step cannot upload a file; pass penstock.WithFile with the workflow's enqueue, and set StepOptions.FilesFrom")
	}
	if err == nil {
		spec.Payload, err = withoutFields(spec.Payload, last(options).Inputs)
	}
	w.noteError(name, err)
	return w.add(&pb.WorkflowStep{Name: name, Action: &pb.WorkflowStep_Task{Task: spec}}, options)
}

// withoutFields removes the fields that inputs will set. The broker rejects those, but a struct encodes all its fields.
func withoutFields(payload []byte, inputs map[string]Source) ([]byte, error) {
	if len(payload) == 0 || len(inputs) == 0 {
		return payload, nil
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(payload, &fields); err != nil {
		return nil, fmt.Errorf("with Inputs, the payload must be a JSON object: %w", err)
	}
	for name := range inputs {
		delete(fields, name)
	}
	return json.Marshal(fields)
}

// Sleep adds a step that waits for a duration.
func (w *Workflow) Sleep(name string, duration time.Duration, options ...StepOptions) string {
	return w.add(&pb.WorkflowStep{Name: name, Action: &pb.WorkflowStep_Sleep{Sleep: durationpb.New(max(duration, 0))}}, options)
}

// WaitForSignal adds a step whose result is the value of a signal. A timeout fails the step.
func (w *Workflow) WaitForSignal(name string, signal SignalOptions, options ...StepOptions) string {
	wait := signal.wait(name)
	return w.add(&pb.WorkflowStep{Name: name, Action: &pb.WorkflowStep_Signal{Signal: wait.Name}, Timeout: wait.Timeout}, options)
}

func (w *Workflow) add(step *pb.WorkflowStep, options []StepOptions) string {
	w.noteError(step.Name, shape.Write(last(options), step))
	w.steps = append(w.steps, proto.Clone(step).(*pb.WorkflowStep)) // the caller may reuse its buffers
	return step.Name
}

func (w *Workflow) noteError(step string, err error) {
	if w.err == nil && err != nil {
		w.err = fmt.Errorf("step %q: %w", step, err)
	}
}

// DefineWorkflow turns the steps added so far into a Definition, which needs no handler. Like any other, it can be enqueued,
// scheduled, called as a child or added to another graph. It panics if the options have a file, or a cache key although
// In holds data.
func DefineWorkflow[In, Out any](queue string, workflow *Workflow, options ...TaskOption) Definition[In, Out] {
	graph := &pb.Workflow{Name: workflow.Name, Steps: slices.Clone(workflow.steps), Output: workflow.Output, FailFast: workflow.FailFast}
	err := workflow.err
	if err == nil {
		_, err = proto.Marshal(graph) // checks UTF-8
	}
	setGraph := checked("workflow", func(spec *pb.TaskSpec) error {
		spec.Type, spec.Workflow = "", graph
		return err
	})
	task := NewTask{Queue: queue, Type: workflow.Name, Options: append([]TaskOption{setGraph}, options...)}
	if spec, err := task.spec(); err == nil { // otherwise each enqueue returns the error
		mustNotShareCacheKey[In](queue, workflow.Name, spec)
		mustHaveNoFiles(queue, workflow.Name, spec)
	}
	return Definition[In, Out]{task}
}

// A WorkflowSpec is a graph as it was submitted.
type WorkflowSpec struct {
	Name     string
	Steps    []StepSpec
	Output   string
	FailFast bool
}

// A StepSpec is a step of a WorkflowSpec. It has a Task, a Signal or a Sleep.
type StepSpec struct {
	Name    string
	Task    *TaskSpec
	Signal  string
	Timeout *time.Duration // of the wait for Signal
	Sleep   *time.Duration
	StepOptions
}
