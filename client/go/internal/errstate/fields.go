package errstate

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"reflect"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// A value is the content of a field. nil stands for a zero or omitted one.
type value struct {
	Text   string            `json:"s,omitempty"`
	Bytes  []byte            `json:"b,omitempty"`
	Items  []*value          `json:"i,omitempty"` // of a map: keys and values alternate
	Fields map[string]*value `json:"f,omitempty"`
	Error  *int              `json:"e,omitempty"` // an index into State.Nodes
}

const depthMax, valueOverhead = 12, 16

var errorType, responseType = reflect.TypeFor[error](), reflect.TypeFor[http.Response]()

// field gives access to a field of an addressable struct, even if it is unexported.
func field(of reflect.Value, index int) reflect.Value {
	return reflect.NewAt(of.Field(index).Type(), of.Field(index).Addr().UnsafePointer()).Elem()
}

// isStored reports whether an error's field of this type is stored. Other objects, such as requests and clients, may hold
// credentials. The value of an interface is checked again.
func isStored(t reflect.Type) bool {
	if t.Implements(errorType) || reflect.PointerTo(t).Implements(errorType) {
		return true
	}
	switch t {
	case reflect.TypeFor[time.Time](), reflect.TypeFor[status.Status](), responseType,
		reflect.TypeFor[net.TCPAddr](), reflect.TypeFor[net.UDPAddr](), reflect.TypeFor[net.UnixAddr]():
		return true
	}
	switch t.Kind() {
	case reflect.Pointer:
		return t.Elem().Kind() != reflect.Pointer && isStored(t.Elem())
	case reflect.Slice, reflect.Array:
		return t.Elem().Kind() == reflect.Uint8 || t.Elem().Implements(errorType)
	case reflect.Struct:
		return wrapsResponse(t)
	}
	return t.Kind() != reflect.Map
}

func wrapsResponse(t reflect.Type) bool {
	inner, found := t.FieldByName("Response")
	return found && inner.Anonymous && inner.Type == reflect.PointerTo(responseType)
}

// isBase reports whether a field's own fields are promoted to those of the error.
func isBase(info reflect.StructField) bool {
	return info.Anonymous && info.Type.Kind() == reflect.Struct && info.Type != reflect.TypeFor[http.Request]() && info.Type != reflect.TypeFor[url.URL]()
}

// encode reads unexported fields only from the package `home`, which is that of the outermost struct.
func (e *encoder) encode(v reflect.Value, home string, depth int) *value {
	if v.IsZero() || depth > depthMax || !e.spend(valueOverhead) {
		return nil
	}
	if v.Kind() == reflect.Interface {
		if err, ok := v.Interface().(error); ok {
			index := e.add(err)
			return &value{Error: &index}
		}
		name := typeName(v.Elem().Type())
		if _, known := types.Load(name); !known || !isStored(v.Elem().Type()) {
			return nil
		}
		return &value{Text: name, Items: []*value{e.encode(v.Elem(), home, depth+1)}}
	}
	switch special := v.Interface().(type) {
	case time.Time:
		return e.encodeBytes(special.MarshalBinary())
	case status.Status:
		return &value{Fields: map[string]*value{v.Type().Field(0).Name: e.encodeBytes(proto.Marshal(special.Proto()))}}
	case http.Response: // its body is a stream, which only the application may read
		return &value{Fields: map[string]*value{"Status": {Text: special.Status}, "StatusCode": {Text: fmt.Sprint(special.StatusCode)}}}
	}
	out := &value{}
	switch kind := v.Kind(); {
	case kind == reflect.Bool:
	case v.CanInt():
		out.Text = fmt.Sprint(v.Int())
	case v.CanUint():
		out.Text = fmt.Sprint(v.Uint())
	case v.CanFloat():
		out.Text = fmt.Sprint(v.Float())
	case kind == reflect.String && e.spend(v.Len()):
		out.Text = v.String()
	case kind == reflect.Pointer:
		out.Items = []*value{e.encode(v.Elem(), home, depth+1)}
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return e.encodeBytes(v.Bytes(), nil)
	case (kind == reflect.Slice || kind == reflect.Array) && isStored(v.Type().Elem()) && e.spend(v.Len()):
		for i := range v.Len() {
			out.Items = append(out.Items, e.encode(v.Index(i), home, depth+1))
		}
	case kind == reflect.Struct:
		out.Fields = e.encodeFields(v, cmp.Or(home, v.Type().PkgPath()), depth+1)
	default:
		return nil
	}
	return out
}

func (e *encoder) encodeBytes(data []byte, err error) *value {
	if err != nil || !e.spend(len(data)) {
		return nil
	}
	return &value{Bytes: data}
}

func (e *encoder) encodeFields(v reflect.Value, home string, depth int) map[string]*value {
	if !v.CanAddr() {
		clone := reflect.New(v.Type()).Elem()
		clone.Set(v)
		v = clone
	}
	_, isMessage := v.Addr().Interface().(proto.Message) // whose unexported fields are caches
	fields := map[string]*value{}
	for i := range v.NumField() {
		info := v.Type().Field(i)
		if !info.IsExported() && (info.PkgPath != home || isMessage) || !isStored(info.Type) && !isBase(info) {
			continue
		}
		if content := e.encode(field(v, i), home, depth); content != nil {
			fields[info.Name] = content
		}
	}
	return fields
}

// decode panics if the stored value does not fit the type, which may have changed.
func (d *decoder) decode(in *value, t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	switch kind := t.Kind(); {
	case in == nil:
	case in.Error != nil:
		if err := d.restore(*in.Error); err != nil && reflect.TypeOf(err).AssignableTo(t) {
			v.Set(reflect.ValueOf(err))
		}
	case kind == reflect.Interface:
		if dynamic, known := types.Load(in.Text); known {
			v.Set(d.decode(in.Items[0], dynamic.(reflect.Type)))
		}
	case t == reflect.TypeFor[time.Time]():
		check(v.Addr().Interface().(*time.Time).UnmarshalBinary(in.Bytes))
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(scan[int64](in.Text))
	case v.CanUint():
		v.SetUint(scan[uint64](in.Text))
	case v.CanFloat():
		v.SetFloat(scan[float64](in.Text))
	case kind == reflect.String:
		v.SetString(in.Text)
	case kind == reflect.Pointer && in.Items == nil:
		v.Set(reflect.New(t.Elem()))
		check(proto.Unmarshal(in.Bytes, v.Interface().(proto.Message)))
	case kind == reflect.Pointer:
		v.Set(d.decode(in.Items[0], t.Elem()).Addr())
	case in.Bytes != nil:
		v.SetBytes(in.Bytes)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(t, len(in.Items), len(in.Items)))
		fallthrough
	case kind == reflect.Array:
		for i, item := range in.Items {
			v.Index(i).Set(d.decode(item, t.Elem()))
		}
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(t))
		for i := 0; i < len(in.Items); i += 2 {
			v.SetMapIndex(d.decode(in.Items[i], t.Key()), d.decode(in.Items[i+1], t.Elem()))
		}
	case kind == reflect.Struct:
		for i := range t.NumField() {
			field(v, i).Set(d.decode(in.Fields[t.Field(i).Name], t.Field(i).Type))
		}
	}
	return v
}

func scan[T any](text string) (number T) {
	_, err := fmt.Sscan(text, &number)
	check(err)
	return number
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
