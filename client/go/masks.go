package penstock

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
)

// updateMask returns the paths that set the named fields of a change and reset others. The broker merges maps and nested
// settings, unless they are unset in the change.
func updateMask(change proto.Message, set, reset []string) ([]string, error) {
	message := change.ProtoReflect()
	var paths []string
	for _, name := range set {
		parts := setParts(message, name)
		resetsPart := slices.ContainsFunc(reset, func(path string) bool { return strings.HasPrefix(path, name+".") })
		// The path "events" with a queue and states would turn IncludeResult off.
		if len(parts) > 0 && (resetsPart || name == "events" && !slices.Contains(reset, name)) {
			paths = append(paths, parts...)
		} else {
			paths = append(paths, name)
		}
	}
	for _, path := range reset {
		if slices.Contains(paths, path) {
			return nil, fmt.Errorf("cannot set and reset %s in one update", path)
		}
	}
	paths = append(paths, reset...)
	slices.Sort(paths)
	return slices.Compact(paths), nil
}

// setParts returns the paths of a map's entries, or of the fields that are set in a nested setting. It unsets a nested
// setting that has none.
func setParts(message protoreflect.Message, name string) (paths []string) {
	field := message.Descriptor().Fields().ByName(protoreflect.Name(name))
	switch {
	case field == nil:
	case field.IsMap():
		message.Get(field).Map().Range(func(key protoreflect.MapKey, _ protoreflect.Value) bool {
			paths = append(paths, name+"."+key.String())
			return true
		})
	case name == "retry_policy" || name == "events":
		message.Get(field).Message().Range(func(part protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
			paths = append(paths, name+"."+string(part.Name()))
			return true
		})
		if len(paths) == 0 {
			message.Clear(field)
		}
	}
	return paths
}

// mergeMask returns the mask that merges the nested settings of a schedule or throttle, and resets the paths in reset. A
// nested setting that is reset as a whole is left out, so that the broker replaces it.
func mergeMask(reset []string, nested ...string) *fieldmaskpb.FieldMask {
	return &fieldmaskpb.FieldMask{Paths: slices.DeleteFunc(slices.Concat(nested, reset), func(path string) bool {
		root, _, _ := strings.Cut(path, ".")
		return slices.Contains(nested, root) && slices.Contains(reset, root)
	})}
}
