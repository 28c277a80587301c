package penstock

import (
	"fmt"
	"reflect"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/exactjson"
	"penstock.internal/penstock/internal/warning"
)

// UnknownFields is what a handler does with JSON fields that its types lack, for example after a rename.
type UnknownFields int

// The values of UnknownFields.
const (
	WarnUnknownFields   UnknownFields = iota // drop them with a warning
	IgnoreUnknownFields                      // drop them
	RejectUnknownFields                      // make the task dead
)

// readInput decodes and checks a handler's input. Its error rejects the task.
func readInput[T any](task *Task) (T, error) {
	in, err := decodeInput[T](task.Payload)
	if err != nil {
		return in, Reject(fmt.Errorf("the payload %w", err))
	}
	// Middleware may have replaced the task. Handlers of the broker's events declare only what they need.
	if task.run == nil || strings.HasPrefix(task.Type, "penstock.task.") {
		return in, nil
	}
	found := inspect[T](task.Payload)
	if len(found.TinyDurations) > 0 {
		task.warn(warning.ImplausibleDuration, fmt.Sprintf("the time.Duration in %q is below 10 µs, because Go reads the number as nanoseconds; use an integer whose name has the unit, such as timeout_ms", found.TinyDurations))
	}
	return in, task.checkUnknown("the payload", found.Unknown)
}

// inspect requires that the payload has been decoded into a T.
func inspect[T any](payload Payload) (found exactjson.Findings) {
	if hasNoArguments(payload.Bytes) {
		return found
	}
	switch any((*T)(nil)).(type) {
	case *any, *string, *None, *[]byte, *Payload, proto.Message:
		return found
	}
	if of := reflect.TypeFor[T](); of.Kind() != reflect.Pointer || !of.Implements(reflect.TypeFor[proto.Message]()) {
		return exactjson.Inspect(payload.Bytes, of)
	}
	if isJSON(payload) { // binary fields have numbers, which survive a rename
		value := any(*new(T)).(proto.Message)
		if err := protojson.Unmarshal(payload.Bytes, value.ProtoReflect().Type().New().Interface()); err != nil {
			_, name, _ := strings.Cut(err.Error(), "unknown field ")
			found.Unknown = []string{orDefault(strings.Trim(name, `"`), "(an enum value)")}
		}
	}
	return found
}

func (t *Task) checkUnknown(value string, fields []string) error {
	if len(fields) == 0 {
		return nil
	}
	switch t.worker.handlers[t.run.Delivery.Spec.Type].unknown {
	case IgnoreUnknownFields:
	case RejectUnknownFields:
		return Reject(fmt.Errorf("%s has the unknown fields %.100q; add them to its type", value, fields))
	default:
		t.warn(warning.UnknownFields, fmt.Sprintf("%s has the unknown fields %.100q, which the handler drops; add them to its type, or set the handler's option UnknownFields", value, fields))
	}
	return nil
}
