package main

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"

	"penstock.internal/penstock/internal/shape"
)

// The kit's JSON has the API's names. Durations are seconds, times RFC 3339, bytes base64.

type object = map[string]any

var (
	timeType     = reflect.TypeFor[time.Time]()
	durationType = reflect.TypeFor[time.Duration]()
)

// show makes JSON of a value of the library's; what is empty is left out.
func show(value any) any { return showValue(reflect.ValueOf(value)) }

func showValue(value reflect.Value) any {
	if !value.IsValid() {
		return nil
	}
	switch value.Type() {
	case timeType:
		return value.Interface().(time.Time).UTC().Format(time.RFC3339Nano)
	case durationType:
		return time.Duration(value.Int()).Seconds()
	}
	switch value.Kind() {
	case reflect.Pointer:
		return showValue(value.Elem())
	case reflect.Struct:
		out := object{}
		for _, field := range reflect.VisibleFields(value.Type()) {
			if part := value.FieldByIndex(field.Index); !field.Anonymous && field.IsExported() && !part.IsZero() {
				name := shape.Name(field)
				if name == "-" {
					name = strings.ToLower(field.Name)
				}
				out[name] = showValue(part)
			}
		}
		return out
	case reflect.Slice:
		if value.Type().Elem().Kind() == reflect.Uint8 {
			return base64.StdEncoding.EncodeToString(value.Bytes())
		}
		list := make([]any, value.Len())
		for i := range list {
			list[i] = showValue(value.Index(i))
		}
		return list
	}
	return value.Interface()
}

// read fills a value of the library's, given by pointer, from JSON.
func read(from any, into any) { readValue(from, reflect.ValueOf(into).Elem()) }

func readValue(from any, into reflect.Value) {
	switch into.Type() {
	case timeType:
		at, err := time.Parse(time.RFC3339Nano, from.(string))
		check(err)
		into.Set(reflect.ValueOf(at))
		return
	case durationType:
		into.SetInt(int64(math.Round(number(from) * 1e9)))
		return
	}
	switch into.Kind() {
	case reflect.Pointer:
		into.Set(reflect.New(into.Type().Elem()))
		readValue(from, into.Elem())
	case reflect.Struct:
		fields := map[string]reflect.Value{}
		for _, field := range reflect.VisibleFields(into.Type()) {
			fields[shape.Name(field)] = into.FieldByIndex(field.Index)
			if field.Name == "Reset" { // not a field of the API
				fields["reset"] = into.FieldByIndex(field.Index)
			}
		}
		for name, part := range from.(object) {
			field, ok := fields[name]
			if !ok {
				panic(fmt.Errorf("%v has no %s", into.Type(), name))
			}
			readValue(part, field)
		}
	case reflect.Map:
		into.Set(reflect.MakeMap(into.Type()))
		for name, part := range from.(object) {
			value := reflect.New(into.Type().Elem()).Elem()
			readValue(part, value)
			into.SetMapIndex(reflect.ValueOf(name), value)
		}
	case reflect.Slice:
		if into.Type().Elem().Kind() == reflect.Uint8 {
			into.SetBytes(bytesOf(from))
			return
		}
		list := from.([]any)
		into.Set(reflect.MakeSlice(into.Type(), len(list), len(list)))
		for i, part := range list {
			readValue(part, into.Index(i))
		}
	case reflect.String:
		into.SetString(from.(string))
	case reflect.Bool:
		into.SetBool(from.(bool))
	case reflect.Float64:
		into.SetFloat(number(from))
	case reflect.Int, reflect.Int64:
		into.SetInt(int64(number(from)))
	default:
		panic(fmt.Errorf("no way to read %v", into.Type()))
	}
}

func number(from any) float64 {
	value, err := from.(json.Number).Float64()
	check(err)
	return value
}

func bytesOf(from any) []byte {
	bytes, err := base64.StdEncoding.DecodeString(from.(string))
	check(err)
	return bytes
}

// get reads a field of a request, if it is there.
func get[T any](from object, name string, otherwise T) T {
	if value, ok := from[name]; ok {
		read(value, &otherwise)
	}
	return otherwise
}

// check panics; who carries out a request answers it with that.
func check(err error) {
	if err != nil {
		panic(err)
	}
}
