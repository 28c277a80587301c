package errstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

type apiError struct {
	code     int
	Details  map[string]any
	At       time.Time
	Response *http.Response
	cause    error
}

func (e *apiError) Error() string { return fmt.Sprint("api ", e.code > 0) }
func (e *apiError) Unwrap() error { return e.cause }

type slowError []int

func (slowError) Error() string        { return "slow" }
func (slowError) Timeout() bool        { return true }
func (slowError) Is(target error) bool { return target == context.DeadlineExceeded }

var errGlobal = errors.New("global")

const testLimit = 16 << 10

func roundTrip(t *testing.T, original error) (inexact string, _ error) {
	t.Helper()
	var state State
	data, err := json.Marshal(Capture(original, testLimit))
	if err := errors.Join(err, json.Unmarshal(data, &state)); err != nil || len(data) > testLimit || strings.Contains(string(data), "hunter2") {
		t.Fatalf("stored %s: %v", data, err)
	}
	return state.Restore()
}

func TestStandardErrorsAreRestoredExactly(t *testing.T) {
	_, missing := os.Open(t.TempDir() + "/missing")
	refused := &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: net.IPv6loopback}, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	for _, original := range []error{missing, refused, errors.Join(io.EOF, fs.ErrExist), context.DeadlineExceeded} {
		if inexact, got := roundTrip(t, original); inexact != "" || !reflect.DeepEqual(got, original) {
			t.Errorf("%v: got %#v, %q", original, got, inexact)
		}
	}
	if _, got := roundTrip(t, io.EOF); got != io.EOF {
		t.Errorf("got %#v", got)
	}
	if _, got := roundTrip(t, fmt.Errorf("call: %w", status.Error(codes.NotFound, "no"))); status.Code(got) != codes.NotFound {
		t.Errorf("got %#v", got)
	}
}

func TestUnregisteredErrorsMatchIsAndAs(t *testing.T) {
	request := &http.Request{Header: http.Header{"Authorization": {"hunter2"}}, URL: &url.URL{User: url.UserPassword("a", "hunter2")}}
	original := &apiError{404, map[string]any{"n": 1.5, "zero": 0}, time.Unix(7, 0), &http.Response{StatusCode: 404, Request: request}, errGlobal}
	inexact, got := roundTrip(t, fmt.Errorf("call: %w", original))
	var found *apiError
	if !errors.As(got, &found) || found.code != 404 || found.Response.StatusCode != 404 || found.At.Unix() != 7 || !reflect.DeepEqual(found.Details, original.Details) {
		t.Fatalf("got %#v", found)
	}
	if !errors.Is(got, errGlobal) || !errors.Is(found, errGlobal) || errors.Is(got, io.EOF) || errors.Is(got, &apiError{code: 500}) || !strings.Contains(inexact, "apiError") {
		t.Errorf("got %v, %q", got, inexact)
	}
	if _, got := roundTrip(t, &url.Error{Err: slowError{1}}); !os.IsTimeout(got) || !errors.Is(got, context.DeadlineExceeded) {
		t.Errorf("got %#v", got)
	}
}

func TestOddErrorsAreBoundedAndReportedAsInexact(t *testing.T) {
	cycle := &apiError{}
	cycle.cause = cycle
	for _, original := range []error{cycle, (*apiError)(nil), errGlobal, errors.New(strings.Repeat("\x00", 1<<20)), make(slowError, 1<<20)} {
		if inexact, got := roundTrip(t, original); got == nil || errors.Is(got, io.EOF) || inexact == "" {
			t.Errorf("%T: got %T, %q", original, got, inexact)
		}
	}
}
