// Package exactjson wraps encoding/json so that values do not change silently: Marshal rejects what would be altered or
// lost, and Unmarshal keeps large integers exact.
package exactjson

import (
	"cmp"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// A field is a struct field that encoding/json considers, including promoted ones.
type field struct {
	name      string
	index     []int
	of        reflect.Type
	tagged    bool
	omitZero  bool
	exactCase bool
	fallback  bool // holds the members that match no other field
	ambiguous bool // another field has an equal claim to the name, so both are dropped
}

type typeInfo struct {
	fields          []field
	marshals        bool // with a method
	pointerMarshals bool
	unmarshals      bool
	opaque          bool // a struct whose fields are all unexported

	embeddedMarshalers []int // field indexes

	needsCheck func() bool // a value could lose data without a trace in the output
	hasAny     func() bool
}

var infos sync.Map // reflect.Type to *typeInfo

func implements[A, B any](of reflect.Type) bool {
	return of.Implements(reflect.TypeFor[A]()) || of.Implements(reflect.TypeFor[B]())
}

func marshalsJSON(of reflect.Type) bool { return implements[json.Marshaler, jsonv2.MarshalerTo](of) }

func marshals(of reflect.Type) bool {
	return marshalsJSON(of) || implements[encoding.TextMarshaler, encoding.TextAppender](of)
}

func unmarshals(of reflect.Type) bool {
	return implements[json.Unmarshaler, jsonv2.UnmarshalerFrom](of) || of.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func infoOf(of reflect.Type) *typeInfo {
	if found, ok := infos.Load(of); ok {
		return found.(*typeInfo)
	}
	info := &typeInfo{
		marshals:        marshals(of),
		pointerMarshals: marshals(reflect.PointerTo(of)),
		unmarshals:      unmarshals(reflect.PointerTo(of)),
		needsCheck:      sync.OnceValue(func() bool { return contains(of, mayLoseData) }),
		hasAny:          sync.OnceValue(func() bool { return contains(of, isInterface) }),
	}
	if of.Kind() == reflect.Struct {
		info.fields = visibleFields(of)
		info.opaque = of.NumField() > 0 && !slices.ContainsFunc(reflect.VisibleFields(of), reflect.StructField.IsExported)
		for i := range of.NumField() {
			f := of.Field(i)
			if f.Anonymous && f.IsExported() && (marshals(f.Type) || marshals(reflect.PointerTo(f.Type))) {
				info.embeddedMarshalers = append(info.embeddedMarshalers, i)
			}
		}
	}
	infos.Store(of, info)
	return info
}

func isInterface(of reflect.Type) bool { return of.Kind() == reflect.Interface }

func mayLoseData(of reflect.Type) bool {
	info := infoOf(of)
	return isInterface(of) || info.pointerMarshals || info.unmarshals || info.opaque ||
		slices.ContainsFunc(info.fields, func(f field) bool { return f.ambiguous })
}

func contains(of reflect.Type, matches func(reflect.Type) bool) bool {
	_, found := findType(of, matches, map[reflect.Type]bool{})
	return found != nil
}

// findType searches a type and the parts of it that encoding/json decodes.
func findType(of reflect.Type, matches func(reflect.Type) bool, seen map[reflect.Type]bool) (path string, found reflect.Type) {
	if matches(of) {
		return "", of
	}
	if seen[of] || infoOf(of).unmarshals {
		return "", nil
	}
	seen[of] = true
	if of.Kind() == reflect.Map && matches(of.Key()) {
		return "", of.Key()
	}
	switch of.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return findType(of.Elem(), matches, seen)
	}
	for _, f := range infoOf(of).fields {
		if path, found := findType(f.of, matches, seen); found != nil {
			return "." + f.name + path, found
		}
	}
	return "", nil
}

// CheckDecodable returns an error if JSON cannot be decoded into some part of a type.
func CheckDecodable(of reflect.Type) error {
	path, found := findType(of, func(part reflect.Type) bool {
		switch part.Kind() {
		case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
			return !infoOf(part).unmarshals
		}
		return isInterface(part) && part.NumMethod() > 0
	}, map[reflect.Type]bool{})
	if found != nil {
		return fmt.Errorf("%v%s: JSON cannot be decoded into %v; use a concrete data type, or tag the field `json:\"-\"`", of, path, found)
	}
	if path, found := findType(of, encodesOneWay, map[reflect.Type]bool{}); found != nil {
		return fmt.Errorf("%v%s: %v has a marshal method but no unmarshal method, so it would not arrive as it was sent; add UnmarshalJSON or UnmarshalText, or use a plain type", of, path, found)
	}
	return nil
}

// encodesOneWay recognizes types such as masked secrets and enums that are written by name. The MarshalJSON method of a
// container often keeps its shape, for example to add a computed field.
func encodesOneWay(of reflect.Type) bool {
	info := infoOf(of)
	if !info.pointerMarshals || info.unmarshals {
		return false
	}
	switch of.Kind() {
	case reflect.Struct, reflect.Map, reflect.Slice, reflect.Array:
		return info.opaque || !marshalsJSON(reflect.PointerTo(of))
	}
	return true
}

// visibleFields applies the precedence of encoding/json: the least nested field wins, then the tagged one.
func visibleFields(of reflect.Type) []field {
	all := allFields(of, nil, nil)
	var visible []field
	for i, f := range all {
		hidden := false
		for j, other := range all {
			if i != j && f.name == other.name {
				level := len(other.index) == len(f.index)
				hidden = hidden || len(other.index) < len(f.index) || level && other.tagged && !f.tagged
				f.ambiguous = f.ambiguous || level && other.tagged == f.tagged
			}
		}
		if !hidden {
			visible = append(visible, f)
		}
	}
	return visible
}

func allFields(of reflect.Type, prefix []int, parents []reflect.Type) []field {
	if slices.Contains(parents, of) {
		return nil
	}
	var fields []field
	for i := range of.NumField() {
		f, index := of.Field(i), append(slices.Clip(prefix), i)
		tag, target := f.Tag.Get("json"), f.Type
		name, rest, _ := strings.Cut(tag, ",")
		options := strings.Split(rest, ",")
		embed := f.IsExported() && slices.Contains(options, "embed")
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		switch embedded := (f.Anonymous || embed) && target.Kind() == reflect.Struct; {
		case tag == "-":
		case embedded && name == "":
			fields = append(fields, allFields(target, index, append(parents, of))...)
		case embedded || f.IsExported():
			fields = append(fields, field{
				name: cmp.Or(name, f.Name), index: index, of: f.Type, tagged: name != "", fallback: embed,
				omitZero: slices.Contains(options, "omitzero"), exactCase: slices.Contains(options, "case:strict"),
			})
		}
	}
	return fields
}
