package penstock

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/session"
)

// What a handler returns decides what becomes of its task. No error: it is completed. An error: the task runs again after
// its backoff, or is dead after its last attempt. Reject, RetryAfter, Snooze and Release make errors that say otherwise,
// also when they are wrapped.

// A Cool is what else is left alone until the delay of a RetryAfter or Snooze has passed, in all workers: what shares it
// with the task.
type Cool int

// The scopes of cooling.
const (
	CoolQueue Cool = iota + 1 // all tasks of its queue
	CoolType                  // all tasks of its type
	CoolGroup                 // all tasks of its group
	CoolKey                   // all tasks of its FIFO key
)

const (
	delayMax = 365 * 24 * time.Hour
	coolMax  = time.Hour // with a scope
)

type decision struct {
	err     error // nil: there is none to tell
	kind    decisionKind
	delay   time.Duration
	cooling Cool
	steps   []string      // that a suspended task waits for
	stop    pb.StopReason // turns a rejection into a stop of the workflow
	step    string        // at which it stops
}

type decisionKind int

const (
	reject decisionKind = iota
	retryAfter
	snooze
	release
	suspend
)

func (d *decision) Error() string {
	if d.err != nil {
		text, _ := errorText(d.err)
		return text
	}
	switch d.kind {
	case snooze:
		return fmt.Sprintf("snoozed for %v", d.delay)
	case release:
		return "released"
	case suspend:
		return "suspended"
	}
	return "failed"
}

func (d *decision) Unwrap() error { return d.err }

// Reject makes the task dead at once: running it again is of no use.
func Reject(err error) error { return &decision{err: err, kind: reject} }

// RetryAfter lets the task run again after this delay instead of its backoff. With a scope, other tasks wait as long; then
// the delay is at most an hour.
//
//	return none, penstock.RetryAfter(answer.RetryAfter, err, penstock.CoolType)
func RetryAfter(delay time.Duration, err error, cool ...Cool) error {
	return &decision{err: err, kind: retryAfter, delay: delay, cooling: last(cool)}
}

// Snooze lets the task run again after this delay. The attempt does not count.
func Snooze(delay time.Duration, cool ...Cool) error {
	return &decision{kind: snooze, delay: delay, cooling: last(cool)}
}

// Release gives the task to any worker at once. The attempt does not count.
func Release() error { return &decision{kind: release} }

// last returns the value of an optional argument.
func last[T any](values []T) (zero T) {
	if len(values) == 0 {
		return zero
	}
	return values[len(values)-1]
}

// outcomeOf makes the API's outcome of what a handler returned.
func outcomeOf(result Payload, err error) *pb.TaskOutcome {
	if err == nil {
		return &pb.TaskOutcome{Outcome: &pb.TaskOutcome_Completed_{Completed: &pb.TaskOutcome_Completed{
			Result: result.Bytes, ContentType: result.ContentType,
		}}}
	}
	text, _ := errorText(err)
	failed := &pb.TaskOutcome_Failed{Error: &pb.TaskError{Type: typeOf(err), Message: text, BaseTypes: wrappedTypes(err)}}
	if panicked := findError[*panicError](err); panicked != nil {
		failed.Error.Detail = panicked.stack
	}
	decided := findError[*decision](err)
	if findError[*ChildError](err) != nil && (decided == nil || decided.kind == reject && decided.stop == 0) {
		failed.Reject, failed.ChildFailed, failed.Error.Type = true, true, ErrChildFailed.Error()
	}
	if decided != nil {
		delay, cool := durationpb.New(min(max(decided.delay, 0), delayMax)), pb.CoolScope(decided.cooling)
		if decided.cooling != 0 {
			delay = durationpb.New(min(delay.AsDuration(), coolMax))
		}
		if decided.delay <= 0 {
			cool = 0 // nothing for no time is nothing
		}
		switch decided.kind {
		case reject:
			failed.Reject, failed.Stop, failed.Step = true, decided.stop, decided.step
			if decided.stop != 0 {
				failed.Error.Type = "step"
			}
		case retryAfter:
			failed.RetryAfter, failed.Cool = delay, cool
		case snooze:
			return &pb.TaskOutcome{Outcome: &pb.TaskOutcome_Snoozed_{Snoozed: &pb.TaskOutcome_Snoozed{Delay: delay, Cool: cool}}}
		case suspend:
			return &pb.TaskOutcome{Outcome: &pb.TaskOutcome_Snoozed_{Snoozed: &pb.TaskOutcome_Snoozed{Steps: decided.steps}}}
		case release:
			return session.Released(false)
		}
	}
	return &pb.TaskOutcome{Outcome: &pb.TaskOutcome_Failed_{Failed: failed}}
}
