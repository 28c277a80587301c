package exactjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

const findingsMax = 10

// UnknownFields returns the paths, without map keys, of a document's fields that a type lacks. The document must be valid
// JSON.
func UnknownFields(data []byte, of reflect.Type) []string {
	s := inspector{rest: data}
	s.value(of, make([]string, 0, 8))
	return s.unknown
}

type inspector struct {
	unknown []string
	rest    []byte
}

// next skips separators, and returns the first byte of the next token.
func (s *inspector) next() byte {
	for s.rest[0] <= ' ' || s.rest[0] == ',' || s.rest[0] == ':' {
		s.rest = s.rest[1:]
	}
	return s.rest[0]
}

// scalar consumes a string with its quotes, a number or a literal.
func (s *inspector) scalar() []byte {
	data, end := s.rest, 1
	if data[0] == '"' {
		for escaped := true; escaped; end++ {
			end += bytes.IndexByte(data[end:], '"')
			escaped = (end-len(bytes.TrimRight(data[:end], `\`)))%2 == 1
		}
	} else {
		for end < len(data) && data[end] > ' ' && data[end] != ',' && data[end] != ']' && data[end] != '}' {
			end++
		}
	}
	s.rest = data[end:]
	return data[:end]
}

// value consumes a value. A nil type accepts anything.
func (s *inspector) value(of reflect.Type, path []string) {
	for of != nil && of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	opening := s.next()
	if opening != '{' && opening != '[' {
		s.scalar()
		return
	}
	record, element := partsOf(of)
	for s.rest = s.rest[1:]; s.next() != '}' && s.rest[0] != ']'; {
		var key []byte
		if opening == '{' {
			key = s.scalar()
		}
		if record == nil || key == nil {
			s.value(element, path)
			continue
		}
		name, part := record.fieldFor(key)
		if part == nil && !record.pointerMarshals { // a marshal method may add computed fields
			addPath(&s.unknown, append(path, name))
		}
		s.value(part, append(path, name))
	}
	s.rest = s.rest[1:]
}

// partsOf describes a struct or the elements of a container, unless the type decodes itself.
func partsOf(of reflect.Type) (record *typeInfo, element reflect.Type) {
	if of == nil {
		return nil, nil
	}
	switch info, kind := infoOf(of), of.Kind(); {
	case info.unmarshals:
	case kind == reflect.Struct:
		return info, nil
	case kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		return nil, of.Elem()
	}
	return nil, nil
}

// fieldFor matches a quoted key as encoding/json does. The type is nil if there is no such field.
func (info *typeInfo) fieldFor(quoted []byte) (string, reflect.Type) {
	key := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(key, '\\') >= 0 {
		var text string
		_ = json.Unmarshal(quoted, &text) // the document is valid
		key = []byte(text)
	}
	for _, exact := range []bool{true, false} {
		for i := range info.fields {
			f := &info.fields[i]
			matches := f.name == string(key) || !exact && !f.exactCase && strings.EqualFold(f.name, string(key))
			if matches && !f.ambiguous && !f.fallback {
				return f.name, f.of
			}
		}
	}
	for _, f := range info.fields {
		if f.fallback {
			_, element := partsOf(f.of)
			return f.name, cmp.Or(element, reflect.TypeFor[any]())
		}
	}
	return string(key), nil
}

func addPath(paths *[]string, path []string) {
	if text := strings.Join(path, "."); len(*paths) < findingsMax && !slices.Contains(*paths, text) {
		*paths = append(*paths, text)
	}
}
