package penstock

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

func (p Payload) stepValue() *pb.StepValue {
	return &pb.StepValue{Data: p.Bytes, ContentType: p.ContentType}
}

func payloadOf(value *pb.StepValue) Payload { return Payload{value.GetData(), value.GetContentType()} }

func decodeStored[T any](value *pb.StepValue) (T, error) {
	if len(value.GetData()) == 0 {
		return decodeInput[T](payloadOf(value))
	}
	return decode[T](payloadOf(value))
}

// decodeResult decodes the result of a body or a child, or stops the workflow.
func decodeResult[T any](ctx context.Context, step string, value *pb.StepValue) (zero T, _ error) {
	if needsUnavailable(value.GetContentType(), &zero) {
		return zero, invalidStep(step, fmt.Errorf("a child of step %s completed, but %w", step, ErrResultUnavailable))
	}
	result, err := decodeStored[T](value)
	if err != nil {
		return zero, undecodableResult(ctx, step, err)
	}
	return result, checkEnumNames(ctx, step, result, value)
}

func undecodableResult(ctx context.Context, step string, err error) error {
	return TaskFrom(ctx).journal().Mismatch(ctx, step, fmt.Sprintf("its stored result %v; roll back the code, or use a type that can read the result", err))
}

// undecodableSignal stops the workflow only if the handler returns it.
func undecodableSignal(step string, err error) error {
	err = fmt.Errorf("step %q: its signal %w; use a type that can read the signal, or discard it with `penstock workflow retry ID --from %s`", step, err, step)
	return &decision{err: err, kind: reject, stop: pb.StopReason_STOP_REASON_MISMATCH, step: step}
}

// checkEnumNames stops the workflow even if the handler ignores the error, which an upgraded worker would not see.
func checkEnumNames(ctx context.Context, step string, decoded any, value *pb.StepValue) error {
	message, ok := decoded.(proto.Message)
	if task := TaskFrom(ctx); ok && task.unknownFields() != IgnoreUnknownFields {
		if err := checkMessage(message.ProtoReflect().Type(), DefaultUnknownFields, "its stored value", payloadOf(value)); err != nil {
			return task.journal().Mismatch(ctx, step, err.Error())
		}
	}
	return nil
}
