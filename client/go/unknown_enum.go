package penstock

import (
	"encoding/json"
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// findUnknownEnum returns a field of a Protobuf JSON message whose enum name protojson would discard, and that name.
func findUnknownEnum(data json.RawMessage, message protoreflect.MessageDescriptor) (protoreflect.FieldDescriptor, string) {
	object := jsonAs[map[string]json.RawMessage](data)
	if message.FullName() == "google.protobuf.Any" {
		packed, err := protoregistry.GlobalTypes.FindMessageByURL(jsonAs[string](object["@type"]))
		if err != nil {
			return nil, ""
		}
		message = packed.Descriptor()
	}
	if message.ParentFile().Path() == "google/protobuf/struct.proto" { // its keys are data
		return nil, ""
	}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		field := orDefault(message.Fields().ByJSONName(key), message.Fields().ByTextName(key))
		if field == nil {
			continue
		}
		element, values := field, []json.RawMessage{object[key]}
		if field.IsMap() {
			element, values = field.MapValue(), slices.Collect(maps.Values(jsonAs[map[string]json.RawMessage](object[key])))
		} else if field.IsList() {
			values = jsonAs[[]json.RawMessage](object[key])
		}
		for _, value := range values {
			if element.Message() != nil {
				if inner, name := findUnknownEnum(value, element.Message()); inner != nil {
					return inner, name
				}
			} else if enum := element.Enum(); enum != nil && value[0] == '"' {
				if name := jsonAs[string](value); enum.Values().ByName(protoreflect.Name(name)) == nil {
					return field, name
				}
			}
		}
	}
	return nil, ""
}

// jsonAs returns the zero value if the JSON has another kind, as a Timestamp or a wrapper does.
func jsonAs[T any](data json.RawMessage) (zero T) {
	var value T
	if json.Unmarshal(data, &value) != nil {
		return zero
	}
	return value
}
