package penstock

import (
	"encoding/json"
	"fmt"
	"time"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/errstate"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

const (
	failureContentType = "application/vnd.penstock.go-error+json"
	failureBytesMax    = 256 << 10
)

// RegisterErrors lets a replay return these errors of steps as themselves, and other errors of their types with the original
// type. errors.Is with a variable and errors.As with a concrete type work without it; ==, type assertions, interfaces and
// custom Is methods do not. Call it before the worker starts, with non-nil errors.
//
//	penstock.RegisterErrors(ErrDeclined, &APIError{})
func RegisterErrors(errs ...error) { errstate.Register(errs...) }

func init() {
	errstate.RegisterTypes(&decision{}, &panicError{}, &Error{}, &ChildError{})
	RegisterErrors(ErrStepTimeout, ErrStepInterrupted, ErrSignalTimeout, ErrClosed, ErrDead)
	for _, kind := range kinds {
		RegisterErrors(kind)
	}
}

// A stepFailure is how a body failed. Its JSON form is stored with the step.
type stepFailure struct {
	errstate.State
	Panicked bool `json:"panicked,omitempty"`
	// Retried says that the step had its own attempts, so it has used them up if it has ended.
	Retried bool `json:"retried,omitempty"`
	// CancelledAfter is the age of the run when the body ended, if the handler had cancelled it.
	CancelledAfter time.Duration `json:"cancelled_after,omitempty"`

	err      error
	thrown   any             // the value of a panic
	returned <-chan struct{} // after a timeout, closed when the body has returned
}

// cause is the error that the body returned or panicked with.
func (f *stepFailure) cause() error {
	if thrown, ok := f.thrown.(error); ok {
		return thrown
	}
	return f.err
}

func (f *stepFailure) encode(run *pb.ApplyStepRequest_Run, worker *Worker) error {
	limit := failureBytesMax
	worker.tell(func(core *session.Core) { limit = min(limit, core.ResultLimit()/2) })
	f.State, f.Panicked = errstate.Capture(f.cause(), limit), f.thrown != nil
	text, _ := errorText(f.err)
	run.Error = &pb.TaskError{Type: "error", Message: session.Abridge(text)}
	if !wrapsEndlessly(f.err, 0) {
		catch(func() { run.Error.Type, run.Error.BaseTypes = typeOf(f.err), wrappedTypes(f.err) })
	}
	data, err := json.Marshal(f)
	run.Result = &pb.StepValue{Data: data, ContentType: failureContentType}
	return err
}

func restoreFailure(step *pb.Step) *stepFailure {
	if len(step.Result.GetData()) == 0 && step.Error.GetType() == "interrupted" {
		return &stepFailure{err: ErrStepInterrupted, Retried: true}
	}
	f := &stepFailure{}
	if step.Result.GetContentType() == failureContentType && json.Unmarshal(step.Result.Data, f) == nil {
		f.err = f.Restore()
	}
	if f.err == nil { // an older library or broker, or another language, has stored it
		f.err = errstate.FromText(step.Error.GetMessage())
		f.Retried = step.Attempts > 0
	}
	if panicked, ok := f.err.(*panicError); ok && f.Panicked {
		f.thrown = panicked.message
	} else if f.Panicked {
		f.thrown, f.err = f.err, &panicError{message: panicText(f.err)}
	}
	return f
}

// raise passes the failure to the handler, as an error or a panic.
func (f *stepFailure) raise(call *durable.Call) error {
	call.Fail(&durable.Failure{Err: f.err, Exhausted: f.Retried})
	if f.thrown != nil {
		panic(f.thrown)
	}
	return f.err
}

// includesError reports whether a handler's error is, or was caused by, that of a step.
func includesError(returned, ofStep error) bool {
	if original, ok := ofStep.(*panicError); ok {
		repeated := findError[*panicError](returned)
		return repeated != nil && repeated.message == original.message
	}
	return errstate.Contains(returned, ofStep)
}

// explainFailure rejects the task if a retry would only repeat the step's failure.
func explainFailure(returned error, failure *durable.Failure) error {
	if original, ok := failure.Err.(*panicError); ok && original.stack != "" {
		findError[*panicError](returned).stack = original.stack
	}
	switch {
	case failure.Handled:
		return Reject(fmt.Errorf("%w; step %s failed and the handler continued, so the failure is final; use `penstock workflow retry --from STEP` with the first step that the handler has undone", returned, failure.Step))
	case failure.Exhausted:
		return Reject(fmt.Errorf("%w; step %s has used up its attempts; use `penstock workflow retry`", returned, failure.Step))
	}
	return returned
}
