package penstock

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// The position in an error of protojson refers to text that the caller has never seen.
var errorPosition = regexp.MustCompile(`^.*?\(line \d+:\d+\): `)

// parseRequest converts the request of a generic call to a message. Its error names the invalid field.
func parseRequest(descriptor protoreflect.MessageDescriptor, request any) (proto.Message, error) {
	text, err := json.Marshal(request)
	if err != nil {
		return nil, invalid("request", "%v", err)
	}
	message := dynamicpb.NewMessage(descriptor)
	if string(text) == "null" {
		return message, nil
	}
	if text[0] != '{' {
		return nil, invalid("request", "expected a JSON object (a map, struct or json.RawMessage), got %T", request)
	}
	if protojson.Unmarshal(text, message) != nil {
		path, err := locateError(descriptor, text)
		problem := strings.ReplaceAll(errorPosition.ReplaceAllString(err.Error(), ""), "penstock.goclient.v1.", "")
		return nil, invalid(orDefault(strings.TrimPrefix(path, "."), "request"), "%s", problem)
	}
	return message, nil
}

// locateError returns the path, such as ".tasks[1].delay", and the error of the innermost field that does not parse.
// The path is empty if no single field is at fault, and the error is nil if the text is valid.
func locateError(descriptor protoreflect.MessageDescriptor, text []byte) (string, error) {
	whole := protojson.Unmarshal(text, dynamicpb.NewMessage(descriptor))
	if whole != nil && descriptor.FullName() == "google.protobuf.FieldMask" {
		const example = "settings.runTimeout,settings.maxWaiting"
		return "", fmt.Errorf("expected one string of comma-separated camelCase paths without spaces, such as %q, got %s", example, text)
	}
	var members map[string]json.RawMessage
	if whole == nil || descriptor.ParentFile().Package() == "google.protobuf" || json.Unmarshal(text, &members) != nil {
		return "", whole
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		alone, _ := json.Marshal(map[string]json.RawMessage{name: members[name]}) // valid, since it was just decoded
		if err := protojson.Unmarshal(alone, dynamicpb.NewMessage(descriptor)); err != nil {
			if path, inner := locateInField(descriptor.Fields(), name, members[name]); inner != nil {
				return "." + name + path, inner
			}
			return "." + name, err
		}
	}
	return "", whole
}

// locateInField applies locateError to the messages that a field contains, if any.
func locateInField(fields protoreflect.FieldDescriptors, name string, text []byte) (string, error) {
	field := fields.ByJSONName(name)
	if field == nil {
		field = fields.ByTextName(name)
	}
	if field == nil || field.Message() == nil || field.IsMap() {
		return "", nil
	}
	if !field.IsList() {
		return locateError(field.Message(), text)
	}
	var items []json.RawMessage
	if json.Unmarshal(text, &items) == nil {
		for index, item := range items {
			if path, err := locateError(field.Message(), item); err != nil {
				return fmt.Sprintf("[%d]%s", index, path), err
			}
		}
	}
	return "", nil
}
