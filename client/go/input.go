package penstock

import (
	"fmt"
	"reflect"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"penstock.internal/penstock/internal/exactjson"
)

// UnknownFields is what a handler does with JSON fields and Protobuf enum names that its types lack.
type UnknownFields int

// The values of UnknownFields.
const (
	DefaultUnknownFields UnknownFields = iota // drop fields, and fail the attempt for an enum name
	IgnoreUnknownFields                       // drop both
	RejectUnknownFields                       // make the task dead
)

// readInput decodes and checks a handler's input.
func readInput[T any](task *Task) (T, error) {
	in, err := decodeInput[T](task.Payload)
	if err != nil {
		return in, Reject(fmt.Errorf("the payload %w", err))
	}
	// Middleware may have replaced the task. Handlers of the broker's events declare only what they need.
	if task.run == nil || strings.HasPrefix(task.Type, "penstock.task.") {
		return in, nil
	}
	return in, checkUnknown[T](task.unknownFields(), "the payload", task.Payload)
}

func (t *Task) unknownFields() UnknownFields {
	return t.worker.handlers[t.run.Delivery.Spec.Type].unknown
}

// checkUnknown applies a rule to a value that has been decoded into a T.
func checkUnknown[T any](rule UnknownFields, value string, payload Payload) error {
	if rule == IgnoreUnknownFields || hasNoArguments(payload.Bytes) {
		return nil
	}
	switch any((*T)(nil)).(type) {
	case *any, *string, *None, *[]byte, *Payload, proto.Message:
		return nil
	}
	if of := reflect.TypeFor[T](); of.Kind() == reflect.Pointer && of.Implements(reflect.TypeFor[proto.Message]()) {
		return checkMessage(any(*new(T)).(proto.Message).ProtoReflect().Type(), rule, value, payload)
	}
	if rule == RejectUnknownFields {
		if fields := exactjson.UnknownFields(payload.Bytes, reflect.TypeFor[T]()); len(fields) > 0 {
			return Reject(fmt.Errorf("%s has the unknown fields %.100q; add them to its type", value, fields))
		}
	}
	return nil
}

func checkMessage(of protoreflect.MessageType, rule UnknownFields, value string, payload Payload) error {
	if !isJSON(payload) { // binary fields and enum values have numbers, which a message retains
		return nil
	}
	err := protojson.Unmarshal(payload.Bytes, of.New().Interface())
	if err == nil {
		return nil
	}
	field, name := findUnknownEnum(payload.Bytes, of.Descriptor())
	if field != nil {
		err = fmt.Errorf("the field %s has the unknown enum name %.100q", field.FullName(), name)
	}
	if rule == RejectUnknownFields {
		return Reject(fmt.Errorf("%s does not fit %s: %w", value, of.Descriptor().FullName(), err))
	}
	if field != nil {
		return fmt.Errorf("in %s, %w; upgrade this worker, or set the handler's option UnknownFields: penstock.IgnoreUnknownFields", value, err)
	}
	return nil
}
