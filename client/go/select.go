package penstock

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/durable"
	"penstock.internal/penstock/internal/pb"
)

// A Case is an event that can end a Select: OnSignal, After, or a NewTask, which runs as a child.
type Case interface{ isCase() }

// Cases are the cases of a Select by name.
type Cases map[string]Case

// OnSignal is the case that a signal with this name arrives.
type OnSignal string

// After is the case that this time passes.
type After time.Duration

func (OnSignal) isCase() {}
func (After) isCase()    {}
func (NewTask) isCase()  {}

// Selected is the winner of a Select.
type Selected struct {
	Case   string
	Value  Payload // the signal's value or the child's result
	Sender string  // the principal that sent the signal

	step        string
	undecodable func(error) error
}

// Decode reads Value into a variable, which an empty value leaves unchanged. If a child's result does not fit, the
// workflow stops. If a signal does not fit, it stops if the handler returns the error.
func (s Selected) Decode(into any) error {
	if needsUnavailable(s.Value.ContentType, into) {
		return invalidStep(s.step, fmt.Errorf("the child of case %s completed, but %w", s.Case, ErrResultUnavailable))
	}
	if len(s.Value.Bytes) == 0 {
		return nil
	}
	switch err := decodeInto(s.Value, into); {
	case err == nil:
		return nil
	case s.undecodable != nil:
		return s.undecodable(err)
	default: // Select has not returned s
		return fmt.Errorf("the value of case %s %w", s.Case, err)
	}
}

// Select waits for the first of 1 to 100 cases and cancels the others. It returns ErrSuspended until then. If the winner is
// a failed child, it returns that case with a *ChildError.
func Select(ctx context.Context, name string, cases Cases) (winner Selected, err error) {
	spec := durable.Spec{Name: name, Kind: pb.StepKind_STEP_KIND_SELECT}
	for key, event := range cases {
		one := &pb.Step_Case{Name: key, Kind: pb.StepKind_STEP_KIND_CALL}
		switch event := event.(type) {
		case OnSignal:
			one.Kind, one.Type = pb.StepKind_STEP_KIND_SIGNAL, string(event)
		case After:
			one.Kind = pb.StepKind_STEP_KIND_SLEEP
		}
		spec.Cases = append(spec.Cases, one)
	}
	err = awaitStep(ctx, spec, func(s stepScope) error {
		action := &pb.ApplyStepRequest_Select{}
		for _, key := range slices.Sorted(maps.Keys(cases)) {
			one := &pb.ApplyStepRequest_Select_Case{Name: key}
			switch event := cases[key].(type) {
			case OnSignal:
				one.Action = &pb.ApplyStepRequest_Select_Case_Signal{Signal: string(event)}
			case After:
				one.Action = &pb.ApplyStepRequest_Select_Case_Sleep{Sleep: durationpb.New(max(time.Duration(event), 0))}
			case NewTask:
				spec, err := s.childSpec(ctx, name, event)
				if err != nil {
					return err
				}
				one.Action = &pb.ApplyStepRequest_Select_Case_Call{Call: spec}
			default:
				return s.journal.Refuse(name, fmt.Sprintf("case %q must be OnSignal, After or a NewTask, got %T", key, event))
			}
			action.Cases = append(action.Cases, one)
		}
		if len(cases) < 1 || len(cases) > 100 {
			return s.journal.Refuse(name, fmt.Sprintf("a select must have 1 to 100 cases, got %d", len(cases)))
		}
		return s.create(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Select_{Select: action}})
	}, func(_ stepScope, step *pb.Step) {
		winner = Selected{step.Winner, payloadOf(step.Result), step.Sender, name, func(err error) error {
			if _, isSignal := cases[step.Winner].(OnSignal); isSignal {
				return undecodableSignal(name, err)
			}
			return undecodableResult(ctx, name, err)
		}}
	})
	return winner, err
}
