package exactjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// Unmarshal is json.Unmarshal, except that an integer beyond ±2^53 in an `any` becomes a json.Number instead of a rounded
// float64, malformed text is an error, and errors name their field.
func Unmarshal(data []byte, into any) error {
	err := decodeChecked(data, into)
	if err == nil || errors.As(err, new(*json.InvalidUnmarshalError)) || !json.Valid(data) {
		return err
	}
	cause := causeOf(err)
	path := locate("", data, "", func(document string) bool {
		other := decodeChecked([]byte(document), newLike(into))
		return other != nil && causeOf(other).Error() == cause.Error()
	})
	if path == "" {
		return err
	}
	return fmt.Errorf("field %s: %w", strings.TrimPrefix(path, "."), cause)
}

// causeOf removes the position from an error, because array indexes change while locate narrows the document.
func causeOf(err error) error {
	mismatch, ok := err.(*json.UnmarshalTypeError)
	if !ok {
		return err
	}
	return cmp.Or[error](mismatch.Err, &json.UnmarshalTypeError{Value: mismatch.Value, Type: mismatch.Type, Offset: mismatch.Offset})
}

func decodeChecked(data []byte, into any) error {
	err := decode(data, into)
	if err == nil && replacesText(data, into) {
		return errUnicode
	}
	return err
}

func decode(data []byte, into any) error {
	if into == nil || !infoOf(reflect.TypeOf(into)).hasAny() || !hasLongNumber(data) || !json.Valid(data) {
		return json.Unmarshal(data, into)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(into); err != nil {
		return err
	}
	restoreFloats(reflect.ValueOf(into))
	return nil
}

// hasLongNumber reports whether there is a run of digits as long as 2^53, other than a fraction.
func hasLongNumber(data []byte) bool {
	digits := 0
	for i, letter := range data {
		if letter < '0' || letter > '9' {
			digits = 0
		} else if digits++; digits == 16 && (i < digits || data[i-digits] != '.') {
			return true
		}
	}
	return false
}

// restoreFloats converts the numbers in interfaces to float64, except for large integers.
func restoreFloats(value reflect.Value) {
	if !value.IsValid() || !infoOf(value.Type()).hasAny() {
		return
	}
	switch value.Kind() {
	case reflect.Interface:
		if number, ok := value.Interface().(json.Number); !ok {
			restoreFloats(value.Elem())
		} else if float, err := number.Float64(); err == nil && !isLargeInteger(number) && value.CanSet() {
			value.Set(reflect.ValueOf(float))
		}
	case reflect.Pointer:
		restoreFloats(value.Elem())
	case reflect.Slice, reflect.Array:
		for i := range value.Len() {
			restoreFloats(value.Index(i))
		}
	case reflect.Map:
		element := reflect.New(value.Type().Elem()).Elem()
		for entries := value.MapRange(); entries.Next(); {
			element.SetIterValue(entries)
			restoreFloats(element)
			value.SetMapIndex(entries.Key(), element)
		}
	case reflect.Struct:
		for _, f := range infoOf(value.Type()).fields {
			if part, err := value.FieldByIndexErr(f.index); err == nil { // fails below an embedded nil pointer
				restoreFloats(part)
			}
		}
	}
}

func isLargeInteger(number json.Number) bool {
	integer, err := number.Int64()
	return !strings.ContainsAny(string(number), ".eE") && (err != nil || integer > 1<<53 || integer < -1<<53)
}
