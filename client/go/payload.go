package penstock

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/exactjson"
)

const (
	jsonType     = "application/json"
	protobufType = "application/x-protobuf"
	bytesType    = "application/octet-stream"
	textType     = "text/plain; charset=utf-8" // a string from C++ or the HTTP API

	unavailableType = "application/vnd.penstock.unavailable" // the task completed, but its result was lost
)

// None is the payload of a task that needs none, and the result of a handler that has none: no bytes at all.
type None = struct{}

// A Payload is what travels: bytes, and what they are. Handlers that want them as they came take a Payload, and a
// payload or result that is a Payload is sent as it is.
type Payload struct {
	Bytes []byte
	// ContentType says what the bytes are, for instance "image/png". Empty: nobody has said.
	ContentType string
}

// encode makes the bytes of a payload or result: those of a []byte or Payload as they are, Protobuf of a message, and
// JSON of all else.
func encode(value any) (Payload, error) {
	switch value := value.(type) {
	case nil, None:
		return Payload{}, nil
	case []byte:
		return Payload{value, bytesType}, nil
	case Payload:
		return value, nil
	case proto.Message:
		bytes, err := proto.MarshalOptions{Deterministic: true}.Marshal(value) // Map compares payloads between runs
		return Payload{bytes, protobufType}, err
	}
	bytes, err := exactjson.Marshal(value)
	return Payload{bytes, jsonType}, err
}

// decode is the other direction.
func decode[T any](payload Payload) (T, error) {
	var value T
	if message, ok := any(value).(proto.Message); ok {
		// A pointer to a generated struct, which knows its type although it is nil.
		made := message.ProtoReflect().Type().New().Interface()
		return made.(T), decodeInto(payload, made)
	}
	return value, decodeInto(payload, &value)
}

// decodeInput decodes a handler's input. An empty payload, null and {} all mean "no arguments".
func decodeInput[T any](payload Payload) (T, error) {
	if !hasNoArguments(payload.Bytes) {
		return decode[T](payload)
	}
	var zero T
	switch any(zero).(type) {
	case []byte, Payload:
		return decode[T](payload)
	case proto.Message:
		if value, err := decode[T](payload); err == nil { // valid Protobuf can look like white space
			return value, nil
		}
		return decode[T](Payload{})
	}
	// A handler that takes a pointer to a struct gets an empty struct, not nil.
	of := reflect.TypeFor[T]()
	if of.Kind() == reflect.Pointer && of.Elem().Kind() == reflect.Struct || of.Kind() == reflect.Struct && len(payload.Bytes) == 0 {
		payload = Payload{Bytes: []byte("{}")}
	}
	if value, err := decode[T](payload); err == nil {
		return value, nil
	}
	return decode[T](Payload{Bytes: []byte("null")})
}

func hasNoArguments(payload []byte) bool {
	payload = bytes.TrimSpace(payload)
	return len(payload) == 0 || string(payload) == "null" || payload[0] == '{' && string(bytes.TrimSpace(payload[1:])) == "}"
}

// decodeInto fills what a pointer points to. Its errors go on after "the payload".
func decodeInto(payload Payload, into any) error {
	switch into := into.(type) {
	case *None:
		return nil
	case *[]byte:
		*into = payload.Bytes
		return nil
	case *string:
		if payload.ContentType == textType && utf8.Valid(payload.Bytes) {
			*into = string(payload.Bytes)
			return nil
		}
	case *Payload:
		*into = payload
		return nil
	case proto.Message:
		if err := decodeMessage(payload, into); err != nil {
			return fmt.Errorf("is not a valid %s: %w%s", into.ProtoReflect().Descriptor().FullName(), err, whatItIs(payload, protobufType))
		}
		return nil
	}
	if len(payload.Bytes) == 0 {
		if into, ok := into.(*any); ok {
			*into = nil // as it was sent
			return nil
		}
		return fmt.Errorf("is empty; expected JSON for %v", reflect.TypeOf(into).Elem())
	}
	if declaresBinary(payload.ContentType) {
		return fmt.Errorf("is not valid JSON for %v%s", reflect.TypeOf(into).Elem(), whatItIs(payload, jsonType))
	}
	if err := exactjson.Unmarshal(payload.Bytes, into); err != nil {
		return fmt.Errorf("is not valid JSON for %v: %w%s", reflect.TypeOf(into).Elem(), err, whatItIs(payload, jsonType))
	}
	return nil
}

// decodeMessage follows the content type, because many JSON values and texts are also valid Protobuf.
func decodeMessage(payload Payload, into proto.Message) error {
	switch {
	case len(payload.Bytes) == 0 || declaresProtobuf(payload.ContentType):
		return proto.Unmarshal(payload.Bytes, into)
	case declaresBinary(payload.ContentType):
		return errors.New("expected Protobuf or JSON")
	case isJSON(payload):
		return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(payload.Bytes, into)
	}
	err := proto.Unmarshal(payload.Bytes, into)
	if err == nil && len(into.ProtoReflect().GetUnknown()) == 0 {
		return nil
	}
	if declaresJSON(payload.ContentType) || strings.HasPrefix(mediaType(payload.ContentType), "text/") || json.Valid(payload.Bytes) {
		return errors.New("expected Protobuf, or valid JSON with the content type application/json")
	}
	return err
}

func isJSON(payload Payload) bool {
	return declaresJSON(payload.ContentType) && json.Valid(payload.Bytes)
}

func mediaType(contentType string) string {
	name, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(name))
}

func declaresJSON(contentType string) bool {
	return hasTypeSuffix(contentType, "/json", "+json")
}

func declaresProtobuf(contentType string) bool {
	return contentType == protobufType || hasTypeSuffix(contentType, "protobuf", "+proto", "/proto")
}

// declaresBinary recognizes encodings whose bytes may happen to be valid JSON.
func declaresBinary(contentType string) bool {
	return contentType != jsonType && (declaresProtobuf(contentType) || hasTypeSuffix(contentType, "msgpack", "cbor", "avro"))
}

func hasTypeSuffix(contentType string, suffixes ...string) bool {
	name := mediaType(contentType)
	return slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) })
}

// needsUnavailable reports whether a result is unavailable and the caller wants its value.
func needsUnavailable(contentType string, into any) bool {
	_, ignored := into.(*None)
	return contentType == unavailableType && !ignored
}

// whatItIs adds to an error that the payload never claimed to be what was wanted.
func whatItIs(payload Payload, wanted string) string {
	if payload.ContentType == "" || strings.HasPrefix(payload.ContentType, wanted) {
		return ""
	}
	return fmt.Sprintf(" (content type %s)", payload.ContentType)
}
