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

type client struct{ Login string }

type apiError struct {
	code     int
	Details  map[string]any
	Client   *client
	Request  *http.Request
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

func roundTrip(t *testing.T, original error) error {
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
		if got := roundTrip(t, original); !reflect.DeepEqual(got, original) {
			t.Errorf("%v: got %#v", original, got)
		}
	}
	if got := roundTrip(t, io.EOF); got != io.EOF {
		t.Errorf("got %#v", got)
	}
	if got := roundTrip(t, fmt.Errorf("call: %w", status.Error(codes.NotFound, "no"))); status.Code(got) != codes.NotFound {
		t.Errorf("got %#v", got)
	}
}

func TestUnregisteredErrorsMatchIsAndAsWithoutTheirObjects(t *testing.T) {
	request := &http.Request{Header: http.Header{"X-Id": {"hunter2"}}, URL: &url.URL{RawQuery: "id=hunter2"}}
	response := &http.Response{StatusCode: 404, Header: request.Header, Request: request}
	original := &apiError{404, map[string]any{"id": "hunter2"}, &client{"hunter2"}, request, time.Unix(7, 0), response, errGlobal}
	got := roundTrip(t, fmt.Errorf("call: %w", original))
	var found *apiError
	if !errors.As(got, &found) || found.code != 404 || found.Response.StatusCode != 404 || found.At.Unix() != 7 {
		t.Fatalf("got %#v", found)
	}
	if !errors.Is(got, errGlobal) || !errors.Is(found, errGlobal) || errors.Is(got, io.EOF) || errors.Is(got, &apiError{code: 500}) {
		t.Errorf("got %v", got)
	}
	if got := roundTrip(t, &url.Error{Err: slowError{1}}); !os.IsTimeout(got) || !errors.Is(got, context.DeadlineExceeded) {
		t.Errorf("got %#v", got)
	}
}

func TestOddErrorsAreBounded(t *testing.T) {
	cycle := &apiError{}
	cycle.cause = cycle
	for _, original := range []error{cycle, (*apiError)(nil), errGlobal, errors.New(strings.Repeat("\x00", 1<<20)), make(slowError, 1<<20)} {
		if got := roundTrip(t, original); got == nil || errors.Is(got, io.EOF) {
			t.Errorf("%T: got %T", original, got)
		}
	}
}

func TestErrorsOfEarlierVersionsKeepTheirObjects(t *testing.T) {
	const stored = `{"errors":[{"type":"*penstock.internal/penstock/internal/errstate.apiError","text":"api true","global":true,
		"fields":{"i":[{"f":{"code":{"s":"404"},"Details":{"i":[{"s":"n"},{"s":"int","i":[{"s":"1"}]}]}}}]}}],"truncated":true}`
	var state State
	var found *apiError
	if err := json.Unmarshal([]byte(stored), &state); err != nil || !errors.As(state.Restore(), &found) || found.Details["n"] != 1 {
		t.Fatalf("got %#v, %v", found, err)
	}
	if !errors.Is(state.Restore(), &apiError{code: 404, Details: found.Details}) {
		t.Error("the error does not match its variable")
	}
}
