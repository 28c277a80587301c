package penstock

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"

	"penstock.internal/penstock/internal/errstate"
	"penstock.internal/penstock/internal/session"
)

// The methods of a handler's error are user code: they may panic, and Unwrap may form a cycle. The worker inspects such
// errors only through this file.

// A panicError is what a handler's panic becomes.
type panicError struct {
	message   string
	stack     string
	isRuntime bool // the value was a runtime.Error
}

func (e *panicError) Error() string { return e.message }

// A thrownError is a panic with an error, as from a Must helper. The error still decides the task's outcome.
type thrownError struct {
	*panicError
	thrown error
}

func (e *thrownError) Unwrap() []error { return []error{e.panicError, e.thrown} }

// errGoexit is what runtime.Goexit in a handler becomes.
var errGoexit = &panicError{message: "the handler ended its goroutine without returning (runtime.Goexit)"}

// protect calls user code and returns a panic as an error.
func protect(call func() error) (err error) {
	defer func() {
		if thrown := recover(); thrown != nil {
			_, isRuntime := thrown.(runtime.Error)
			panicked := &panicError{panicText(thrown), string(debug.Stack()), isRuntime}
			err = panicked
			if cause, ok := thrown.(error); ok && !wrapsEndlessly(cause, 0) && findError[runtime.Error](cause) == nil {
				err = &thrownError{panicked, cause}
			}
		}
	}()
	return call()
}

// catch returns what a call panics with, or nil.
func catch(call func()) (thrown any) {
	defer func() { thrown = recover() }()
	call()
	return nil
}

func panicText(thrown any) (text string) {
	if catch(func() { text = fmt.Sprint(thrown) }) != nil || text == "<nil>" {
		return fmt.Sprintf("a nil or unprintable %T", thrown)
	}
	return text
}

// errorText returns the message of an error. If Error panics, the text explains that and ok is false.
func errorText(err error) (text string, ok bool) {
	thrown := catch(func() { text = err.Error() })
	if thrown == nil {
		return text, true
	}
	if value := reflect.ValueOf(err); value.Kind() == reflect.Pointer && value.IsNil() {
		return fmt.Sprintf("the error is a nil %T; return a plain nil for success", err), false
	}
	return fmt.Sprintf("the Error method of %T panicked: %s", err, panicText(thrown)), false
}

const wrapDepthMax = 1000

func wrapsEndlessly(err error, depth int) bool {
	var wrapped []error
	catch(func() { // an error whose Unwrap panics wraps nothing
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			wrapped = joined.Unwrap()
		} else if inner := errors.Unwrap(err); inner != nil {
			wrapped = []error{inner}
		}
	})
	return depth == wrapDepthMax || slices.ContainsFunc(wrapped, func(inner error) bool { return wrapsEndlessly(inner, depth+1) })
}

// findError is errors.As for as much of the chain as can be unwrapped.
func findError[T error](err error) T {
	found, ok := err.(T)
	if !ok && !wrapsEndlessly(err, 0) {
		catch(func() { errors.As(err, &found) })
	}
	return found
}

// typeOf names the kind of an error: the type of the first in its chain that has one of its own.
func typeOf(err error) string {
	for ; err != nil; err = errors.Unwrap(err) {
		switch name := errstate.TypeOf(err); name {
		case "*errors.errorString", "*fmt.wrapError", "*fmt.wrapErrors", "*errors.joinError", "*penstock.decision":
		case "*penstock.panicError", "*penstock.thrownError":
			return "panic"
		default:
			return name
		}
	}
	return "error"
}

// wrappedTypes names the other types in an error's tree, which circuit breakers also match.
func wrappedTypes(err error) (names []string) {
	const namesMax, nameBytesMax = 32, 256
	own := typeOf(err)
	for i, tree := 0, []error{err}; i < min(len(tree), wrapDepthMax) && len(names) < namesMax; i++ {
		if name := typeOf(tree[i]); name != own && name != "error" && len(name) <= nameBytesMax && !slices.Contains(names, name) {
			names = append(names, name)
		}
		tree = append(tree, errstate.Unwrap(tree[i])...)
	}
	return names
}

// errorFields adds an error of bounded size, and its stack if it is a panic, to the fields of a log record.
func errorFields(err error, fields ...any) []any {
	if text, ok := errorText(err); ok && session.Abridge(text) == text {
		fields = append(fields, "error", err)
	} else {
		fields = append(fields, "error", session.Abridge(text))
	}
	if panicked := findError[*panicError](err); panicked != nil {
		fields = append(fields, "stack", panicked.stack)
	}
	return fields
}
