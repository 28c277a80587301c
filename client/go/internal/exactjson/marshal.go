package exactjson

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// The nesting that json.Unmarshal accepts.
const depthMax = 10_000

// A problem is a part of a value that JSON would change.
type problem struct {
	path, text   string
	needsPointer bool
}

func (p *problem) Error() string {
	if p.path == "" {
		return p.text
	}
	return "field " + strings.TrimPrefix(p.path, ".") + ": " + p.text
}

func (p *problem) in(step string) *problem {
	p.path = step + p.path
	if len(p.path) > 200 {
		p.path = strings.ToValidUTF8(p.path[:200], "") + "..."
	}
	return p
}

func problemf(format string, args ...any) *problem {
	return &problem{text: fmt.Sprintf(format, args...)}
}

// Marshal is json.Marshal for a non-nil value, but fails with the field's path where that would alter or drop data.
func Marshal(value any) ([]byte, error) {
	data, err := json.Marshal(value)
	// json.Marshal writes U+FFFD for invalid UTF-8.
	c := checker{thorough: err != nil || bytes.Contains(data, replacement) || !utf8.Valid(data)}
	if !c.thorough && isBasic(value) {
		return data, nil
	}
	root := reflect.ValueOf(value)
	found := c.check(root, 0)
	if found == nil {
		return data, err
	}
	if found.needsPointer && root.Kind() != reflect.Pointer {
		addressable := reflect.New(root.Type())
		addressable.Elem().Set(root)
		return Marshal(addressable.Interface())
	}
	return nil, found
}

// isBasic recognizes common untyped values without reflection. The value must not be cyclic.
func isBasic(value any) bool {
	switch value := value.(type) {
	case nil, bool, string, int, int64, float64:
		return true
	case []any:
		return !slices.ContainsFunc(value, func(element any) bool { return !isBasic(element) })
	case map[string]any:
		for _, element := range value {
			if !isBasic(element) {
				return false
			}
		}
		return true
	}
	return false
}

type checker struct {
	thorough bool // the output shows a problem, so every part is inspected
}

func (c checker) check(value reflect.Value, depth int) *problem {
	if depth > depthMax {
		return problemf("is cyclic or nested too deeply")
	}
	if kind := value.Kind(); kind == reflect.Pointer || kind == reflect.Interface {
		if value.IsNil() {
			return nil
		}
		if kind == reflect.Interface && !c.thorough && value.CanInterface() && isBasic(value.Interface()) {
			return nil
		}
		return c.check(value.Elem(), depth+1)
	}
	info := infoOf(value.Type())
	switch {
	case !c.thorough && !info.needsCheck():
		return nil
	case info.marshals || info.pointerMarshals && value.CanAddr():
		return c.checkMarshaler(value, info)
	case info.pointerMarshals && (info.unmarshals || info.opaque):
		return &problem{text: fmt.Sprintf("%v is encoded correctly only through a pointer; use *%[1]v", value.Type()), needsPointer: true}
	case info.opaque && !value.IsZero():
		return problemf("%v has no exported fields and would arrive empty; export them or implement json.Marshaler", value.Type())
	}
	switch value.Kind() {
	case reflect.String:
		return checkText([]byte(value.String()), nil)
	case reflect.Float32, reflect.Float64:
		if number := value.Float(); math.IsNaN(number) || math.IsInf(number, 0) {
			return problemf("JSON cannot represent %v; use a string or nil", number)
		}
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		return problemf("unsupported type: %v", value.Type())
	case reflect.Slice, reflect.Array:
		for i := range value.Len() {
			if found := c.check(value.Index(i), depth+1); found != nil {
				return found.in(fmt.Sprintf("[%d]", i))
			}
		}
	case reflect.Map:
		for entries := value.MapRange(); entries.Next(); {
			found := c.check(entries.Value(), depth+1)
			if found == nil && c.thorough {
				found = c.check(entries.Key(), depth+1)
			}
			if found != nil {
				return found.in(fmt.Sprintf("[%q]", fmt.Sprint(entries.Key())))
			}
		}
	case reflect.Struct:
		return c.checkFields(value, info, depth)
	}
	return nil
}

func (c checker) checkFields(value reflect.Value, info *typeInfo, depth int) *problem {
	for _, f := range info.fields {
		part, err := value.FieldByIndexErr(f.index) // fails below an embedded nil pointer
		if err != nil || (f.ambiguous || f.omitZero) && part.IsZero() {
			continue
		}
		if f.ambiguous {
			return problemf("several fields have this JSON name and would be dropped; give them distinct json tags").in("." + f.name)
		}
		if found := c.check(part, depth+1); found != nil {
			return found.in("." + f.name)
		}
	}
	return nil
}

func (c checker) checkMarshaler(value reflect.Value, info *typeInfo) *problem {
	if !value.CanInterface() {
		return nil
	}
	if moment, ok := reflect.TypeAssert[time.Time](value); ok {
		if _, offset := moment.Zone(); offset%60 != 0 {
			return problemf("RFC 3339 cannot represent a zone offset with seconds; convert the time with UTC()")
		}
	}
	if found := checkEmbedded(value, info); found != nil || !c.thorough {
		return found
	}
	if value.CanAddr() {
		value = value.Addr()
	}
	if marshalsJSON(value.Type()) {
		return checkText(json.Marshal(value.Interface()))
	}
	if appender, ok := reflect.TypeAssert[encoding.TextAppender](value); ok {
		return checkText(appender.AppendText(nil))
	}
	return checkText(value.Interface().(encoding.TextMarshaler).MarshalText())
}

// checkEmbedded detects a struct that inherits the marshal method of an embedded field, which drops its other fields.
func checkEmbedded(value reflect.Value, info *typeInfo) *problem {
	for _, index := range info.embeddedMarshalers {
		embedded := value.Field(index)
		lost := slices.IndexFunc(info.fields, func(f field) bool {
			part, err := value.FieldByIndexErr(f.index)
			return f.index[0] != index && err == nil && hasData(part)
		})
		var found *problem
		if lost >= 0 {
			found = problemf("would be dropped because %v embeds %v; give that field a name", value.Type(), embedded.Type()).in("." + info.fields[lost].name)
		} else if embedded.Kind() == reflect.Struct {
			found = checkEmbedded(embedded, infoOf(embedded.Type()))
		}
		if found != nil && encodeAlike(value, embedded) {
			return found
		}
	}
	return nil
}

func hasData(value reflect.Value) bool {
	switch value.Kind() {
	case reflect.Bool: // may only mark null
		return false
	case reflect.Slice, reflect.Map:
		return value.Len() > 0
	}
	return !value.IsZero()
}

func encodeAlike(outer, embedded reflect.Value) bool {
	if outer.CanAddr() {
		outer, embedded = outer.Addr(), embedded.Addr()
	}
	whole, wholeErr := json.Marshal(outer.Interface())
	part, partErr := json.Marshal(embedded.Interface())
	return wholeErr == nil && partErr == nil && bytes.Equal(whole, part)
}

func checkText(text []byte, err error) *problem {
	if err != nil {
		return problemf("%v", err)
	}
	if !utf8.Valid(text) {
		return problemf("is not valid UTF-8; use []byte for binary data, or strings.ToValidUTF8")
	}
	return nil
}
