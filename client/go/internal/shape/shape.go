// Package shape copies between the library's structs and the API's messages. A struct has a field for each field of its
// message, by the same name: `TaskID` for task_id. So a new field of the API needs one line here, and a test finds those
// that have none.
//
// What a message leaves out is a field's zero value. Where zero means something else than nothing, the field is a pointer.
package shape

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

var (
	timeType     = reflect.TypeFor[time.Time]()
	durationType = reflect.TypeFor[time.Duration]()
	bytesType    = reflect.TypeFor[[]byte]()
)

// Name is a struct field's name in the API: what its tag `api` says, or its own in small letters and underscores.
func Name(field reflect.StructField) string {
	if name := field.Tag.Get("api"); name != "" {
		return name
	}
	var out strings.Builder
	for i, r := range field.Name {
		capital := r >= 'A' && r <= 'Z'
		before := i > 0 && field.Name[i-1] >= 'a' && field.Name[i-1] <= 'z'
		if capital && before {
			out.WriteByte('_')
		}
		out.WriteRune(r)
	}
	return strings.ToLower(out.String())
}

type pair struct {
	index []int
	field protoreflect.FieldDescriptor
}

var plans sync.Map // of reflect.Type and message name: []pair

type planKey struct {
	of      reflect.Type
	message protoreflect.FullName
}

// plan pairs the fields of a struct with those of a message. It panics where a struct has a field that the message has
// not: a mistake in this library, which its tests find.
func plan(of reflect.Type, message protoreflect.MessageDescriptor) []pair {
	key := planKey{of, message.FullName()}
	if found, ok := plans.Load(key); ok {
		return found.([]pair)
	}
	var pairs []pair
	for _, field := range reflect.VisibleFields(of) {
		if field.Anonymous || !field.IsExported() || field.Tag.Get("api") == "-" {
			continue
		}
		descriptor := message.Fields().ByName(protoreflect.Name(Name(field)))
		if descriptor == nil {
			panic(fmt.Sprintf("penstock: %v.%s is not a field of %s", of, field.Name, message.FullName()))
		}
		pairs = append(pairs, pair{field.Index, descriptor})
	}
	plans.Store(key, pairs)
	return pairs
}

// Read fills a struct, given by pointer, from a message.
func Read(from proto.Message, into any) {
	readMessage(from.ProtoReflect(), reflect.ValueOf(into).Elem())
}

func readMessage(from protoreflect.Message, into reflect.Value) {
	for _, pair := range plan(into.Type(), from.Descriptor()) {
		if from.Has(pair.field) {
			readField(from.Get(pair.field), pair.field, into.FieldByIndex(pair.index))
		}
	}
}

func readField(value protoreflect.Value, field protoreflect.FieldDescriptor, into reflect.Value) {
	switch {
	case field.IsMap():
		made := reflect.MakeMapWithSize(into.Type(), value.Map().Len())
		value.Map().Range(func(key protoreflect.MapKey, of protoreflect.Value) bool {
			made.SetMapIndex(reflect.ValueOf(key.String()), reflect.ValueOf(of.Interface()).Convert(into.Type().Elem()))
			return true
		})
		into.Set(made)
	case field.IsList():
		list := value.List()
		made := reflect.MakeSlice(into.Type(), list.Len(), list.Len())
		for i := range list.Len() {
			readOne(list.Get(i), field, made.Index(i))
		}
		into.Set(made)
	default:
		readOne(value, field, into)
	}
}

func readOne(value protoreflect.Value, field protoreflect.FieldDescriptor, into reflect.Value) {
	if into.Kind() == reflect.Pointer {
		into.Set(reflect.New(into.Type().Elem()))
		into = into.Elem()
	}
	switch field.Kind() {
	case protoreflect.MessageKind:
		switch message := value.Message().Interface().(type) {
		case *timestamppb.Timestamp:
			into.Set(reflect.ValueOf(message.AsTime()))
		case *durationpb.Duration:
			into.SetInt(int64(message.AsDuration()))
		default:
			readMessage(value.Message(), into)
		}
	case protoreflect.EnumKind:
		into.SetString(EnumText(field.Enum(), value.Enum()))
	case protoreflect.BytesKind:
		into.SetBytes(value.Bytes())
	default:
		into.Set(reflect.ValueOf(value.Interface()).Convert(into.Type()))
	}
}

// prefix of an enumeration's names: TASK_STATE_ for TaskState.
func prefix(enum protoreflect.EnumDescriptor) string {
	return strings.TrimSuffix(string(enum.Values().Get(0).Name()), "UNSPECIFIED")
}

// EnumText is the name of an enumeration's value: "completed" for TASK_STATE_COMPLETED; empty for none. One that came
// with a newer broker is its number.
func EnumText(enum protoreflect.EnumDescriptor, number protoreflect.EnumNumber) string {
	if number == 0 {
		return ""
	}
	if value := enum.Values().ByNumber(number); value != nil {
		return strings.ToLower(strings.TrimPrefix(string(value.Name()), prefix(enum)))
	}
	return strconv.Itoa(int(number))
}

// EnumNumber is the other direction of EnumText.
func EnumNumber(enum protoreflect.EnumDescriptor, text string) (protoreflect.EnumNumber, error) {
	if text == "" {
		return 0, nil
	}
	value := enum.Values().ByName(protoreflect.Name(prefix(enum) + strings.ToUpper(text)))
	if value == nil || value.Number() == 0 {
		return 0, fmt.Errorf("%q is not a valid %s", text, enum.Name())
	}
	return value.Number(), nil
}

// Write fills a message from a struct or a pointer to one. A zero value is left out. It fails where a word is no value
// of its enumeration.
func Write(from any, into proto.Message) error {
	value := reflect.ValueOf(from)
	if value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	return writeMessage(value, into.ProtoReflect())
}

func writeMessage(from reflect.Value, into protoreflect.Message) error {
	for _, pair := range plan(from.Type(), into.Descriptor()) {
		value := from.FieldByIndex(pair.index)
		if value.IsZero() {
			continue
		}
		if oneof := pair.field.ContainingOneof(); oneof != nil && into.WhichOneof(oneof) != nil {
			return fmt.Errorf("set %s or %s, not both", into.WhichOneof(oneof).Name(), pair.field.Name())
		}
		if err := writeField(value, pair.field, into); err != nil {
			return fmt.Errorf("%s: %w", pair.field.Name(), err)
		}
	}
	return nil
}

func writeField(value reflect.Value, field protoreflect.FieldDescriptor, into protoreflect.Message) error {
	switch {
	case field.IsMap():
		out := into.Mutable(field).Map()
		for entries := value.MapRange(); entries.Next(); {
			one, err := writeOne(entries.Value(), field.MapValue(), protoreflect.Value{})
			if err != nil {
				return err
			}
			out.Set(protoreflect.ValueOfString(entries.Key().String()).MapKey(), one)
		}
	case field.IsList():
		out := into.Mutable(field).List()
		for i := range value.Len() {
			made := protoreflect.Value{}
			if field.Kind() == protoreflect.MessageKind {
				made = out.NewElement()
			}
			one, err := writeOne(value.Index(i), field, made)
			if err != nil {
				return err
			}
			out.Append(one)
		}
	default:
		made := protoreflect.Value{}
		if field.Kind() == protoreflect.MessageKind {
			made = into.NewField(field)
		}
		one, err := writeOne(value, field, made)
		if err != nil {
			return err
		}
		into.Set(field, one)
	}
	return nil
}

// writeOne makes the value of a field. `made` is the new message, if it is one.
func writeOne(value reflect.Value, field protoreflect.FieldDescriptor, made protoreflect.Value) (protoreflect.Value, error) {
	if value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	switch {
	case value.Type() == timeType:
		return protoreflect.ValueOfMessage(timestamppb.New(value.Interface().(time.Time)).ProtoReflect()), nil
	case value.Type() == durationType:
		return protoreflect.ValueOfMessage(durationpb.New(time.Duration(value.Int())).ProtoReflect()), nil
	case field.Kind() == protoreflect.MessageKind:
		return made, writeMessage(value, made.Message())
	case value.Type() == bytesType:
		return protoreflect.ValueOfBytes(value.Bytes()), nil
	}
	switch field.Kind() {
	case protoreflect.EnumKind:
		number, err := EnumNumber(field.Enum(), value.String())
		return protoreflect.ValueOfEnum(number), err
	case protoreflect.StringKind:
		if !utf8.ValidString(value.String()) {
			return protoreflect.Value{}, fmt.Errorf("must be valid UTF-8")
		}
		return protoreflect.ValueOfString(value.String()), nil
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(value.Bool()), nil
	case protoreflect.DoubleKind:
		return protoreflect.ValueOfFloat64(value.Float()), nil
	case protoreflect.Int32Kind:
		return protoreflect.ValueOfInt32(int32(clamp(value, -1<<31, 1<<31-1))), nil
	case protoreflect.Int64Kind:
		return protoreflect.ValueOfInt64(value.Int()), nil
	case protoreflect.Uint32Kind:
		if number := clamp(value, -1, 1<<32-1); number >= 0 {
			return protoreflect.ValueOfUint32(uint32(number)), nil
		}
		return protoreflect.Value{}, fmt.Errorf("must not be negative")
	case protoreflect.Uint64Kind:
		if number := clamp(value, -1, 1<<63-1); number >= 0 {
			return protoreflect.ValueOfUint64(uint64(number)), nil
		}
		return protoreflect.Value{}, fmt.Errorf("must not be negative")
	}
	panic(fmt.Sprintf("penstock: cannot convert %v to %s", value.Type(), field.FullName()))
}

// clamp keeps a number that is too large for its field too large for its limit, whatever the field's size.
func clamp(value reflect.Value, least, most int64) int64 {
	if value.CanUint() {
		return int64(min(value.Uint(), uint64(most)))
	}
	return min(max(value.Int(), least), most)
}

// Set names the fields of a struct, in the API's words, that are not zero.
func Set(from any) []string {
	var names []string
	value := reflect.ValueOf(from)
	for _, field := range reflect.VisibleFields(value.Type()) {
		if !field.Anonymous && field.Tag.Get("api") != "-" && !value.FieldByIndex(field.Index).IsZero() {
			names = append(names, Name(field))
		}
	}
	return names
}
