// Package errstate serializes errors, so that another process can restore errors that match the same checks.
package errstate

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"reflect"
	"strconv"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	plainType   = "*errors.errorString"
	wrapperType = "*fmt.wrapError"
)

var (
	types     sync.Map // reflect.Type by typeName
	sentinels sync.Map // error by node.key
)

func init() {
	Register(
		context.Canceled, context.DeadlineExceeded, errors.ErrUnsupported, io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe,
		fs.ErrNotExist, fs.ErrExist, fs.ErrPermission, fs.ErrClosed, fs.ErrInvalid, os.ErrDeadlineExceeded, net.ErrClosed,
		sql.ErrNoRows, sql.ErrTxDone, sql.ErrConnDone, strconv.ErrRange, strconv.ErrSyntax,
	)
	RegisterTypes(
		errors.Join(io.EOF, io.EOF), fmt.Errorf("%w%w", io.EOF, io.EOF), status.Error(codes.Unknown, ""), syscall.Errno(0),
		&fs.PathError{}, &os.LinkError{}, &os.SyscallError{}, &net.OpError{}, &net.DNSError{}, &net.AddrError{}, &url.Error{},
		&strconv.NumError{}, &json.SyntaxError{}, &time.ParseError{},
		// Values of interface fields. Only earlier versions stored the slices and maps.
		&net.TCPAddr{}, &net.UDPAddr{}, &net.UnixAddr{}, "", false, 0, int32(0), int64(0), uint64(0), 0.0, json.Number(""),
		time.Time{}, time.Second, []any{}, []string{}, map[string]any{}, map[string]string{},
	)
}

// Register makes Restore return these errors themselves, and other errors of their types with the original type.
func Register(errs ...error) {
	for _, err := range errs {
		RegisterTypes(err)
		sentinels.Store(describe(err).key(), err)
	}
}

// RegisterTypes registers only the types of the values.
func RegisterTypes(values ...any) {
	for _, value := range values {
		types.Store(typeName(reflect.TypeOf(value)), reflect.TypeOf(value))
	}
}

func typeName(t reflect.Type) string {
	switch {
	case t.PkgPath() != "":
		return t.PkgPath() + "." + t.Name()
	case t.Kind() == reflect.Pointer:
		return "*" + typeName(t.Elem())
	}
	return t.String()
}

// try calls a method of an error, and returns the zero value if that panics.
func try[T any](method func() T) (result T) {
	defer func() { _ = recover() }()
	return method()
}

// Same is == for errors, but compares the contents of types that == does not support.
func Same(a, b error) bool {
	if a == nil || reflect.ValueOf(a).Comparable() {
		return a == b
	}
	return reflect.DeepEqual(a, b)
}

// Unwrap returns the errors that one wraps directly.
func Unwrap(err error) []error {
	return try(func() []error {
		if group, ok := err.(interface{ Unwrap() []error }); ok {
			return group.Unwrap()
		}
		return []error{errors.Unwrap(err)}
	})
}

// Contains reports whether err is or wraps target. Unlike errors.Is, it ignores Is methods and tolerates cycles.
func Contains(err, target error) bool {
	const visitsMax = 10_000
	for queue, i := []error{err}, 0; i < min(len(queue), visitsMax); i++ {
		if queue[i] == nil {
			continue
		}
		if Same(queue[i], target) || isCopy(queue[i], target) {
			return true
		}
		queue = append(queue, Unwrap(queue[i])...)
	}
	return false
}
