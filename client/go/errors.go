package penstock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// What a call may fail with; errors.Is finds them in an *Error. A call whose time was up is a
// context.DeadlineExceeded, and one whose context was cancelled a context.Canceled; what it asked for may have happened
// all the same.
var (
	// ErrInvalid: a field is wrong; Error.Field names it.
	ErrInvalid = errors.New("invalid argument")
	// ErrNotFound: there is no such task, queue, schedule or throttle.
	ErrNotFound = errors.New("not found")
	// ErrExists: there is one of that name already.
	ErrExists = errors.New("already exists")
	// ErrState: the task or queue is in a state that does not allow it, for instance finished or draining.
	ErrState = errors.New("not allowed in the current state")
	// ErrChanged: somebody else has changed the task. Look at it again.
	ErrChanged = errors.New("modified concurrently")
	// ErrLimit: a limit of the broker is reached; Error.Limit names it.
	ErrLimit = errors.New("limit exceeded")
	// ErrUnavailable: there is no broker, and the client is to fail fast.
	ErrUnavailable = errors.New("broker unavailable")
	// ErrUnauthenticated: the broker wants a token, and there is none, or it is unknown or has ended.
	ErrUnauthenticated = errors.New("unauthenticated")
	// ErrDenied: the client lacks a right, which the message names.
	ErrDenied = errors.New("permission denied")
	// ErrResultUnavailable: the task completed, but its result was lost, as when an HTTP response breaks off.
	ErrResultUnavailable = errors.New("its result is unavailable")
	// ErrCorrupt: stored data is damaged, such as a file that does not match its checksum.
	ErrCorrupt = errors.New("corrupt data")
	// ErrClosed: the client was closed while it made the call, or before.
	ErrClosed = errors.New("the client is closed")
)

var kinds = map[codes.Code]error{
	codes.InvalidArgument:    ErrInvalid,
	codes.NotFound:           ErrNotFound,
	codes.AlreadyExists:      ErrExists,
	codes.FailedPrecondition: ErrState,
	codes.Aborted:            ErrChanged,
	codes.ResourceExhausted:  ErrLimit,
	codes.Unavailable:        ErrUnavailable,
	codes.PermissionDenied:   ErrDenied,
	codes.Unauthenticated:    ErrUnauthenticated,
	codes.DataLoss:           ErrCorrupt,
	codes.DeadlineExceeded:   context.DeadlineExceeded,
	codes.Canceled:           context.Canceled,
}

// An Error says why a call failed. Find it with errors.As to learn the field or limit.
type Error struct {
	// Message says what is wrong and, where somebody can, what to do about it.
	Message string
	// Field is the field that is wrong, as the API names it: "priority", "tasks[3].queue". Empty: no field is.
	Field string
	// Limit is the broker's option that was reached, for instance "limits.payload". Empty: none was.
	Limit string
	// RetryAfter says when the call may work. Zero: nobody knows, or never.
	RetryAfter time.Duration

	code  codes.Code
	kind  error
	cause error
}

func (e *Error) Error() string { return "penstock: " + e.Message }

// Is says whether the error is one of this package's Err..., or of package context's.
func (e *Error) Is(target error) bool { return target == e.kind }

// Unwrap returns the underlying error, such as that of an unreadable file, or nil.
func (e *Error) Unwrap() error { return e.cause }

// GRPCStatus lets google.golang.org/grpc/status read the error's code.
func (e *Error) GRPCStatus() *status.Status { return status.New(e.code, e.Message) }

func invalid(field, format string, args ...any) *Error {
	return &Error{Message: field + ": " + fmt.Sprintf(format, args...), Field: field, code: codes.InvalidArgument, kind: ErrInvalid}
}

func invalidBecause(field string, cause error) *Error {
	e := invalid(field, "%v", cause)
	e.cause = cause
	return e
}

// checkName says what is wrong with the name of a queue, type or label.
func checkName(field, name string, most int) error {
	for _, letter := range name {
		switch {
		case letter >= 'a' && letter <= 'z', letter >= 'A' && letter <= 'Z', letter >= '0' && letter <= '9', strings.ContainsRune("._:-/", letter):
		default:
			return invalid(field, "a name may contain only A-Z a-z 0-9 . _ : - /, got %q", name)
		}
	}
	if name == "" || len(name) > most {
		return invalid(field, "a name must have 1 to %d characters, got %d", most, len(name))
	}
	return nil
}

// overLimit rejects the task if its handler returns the error, because a retry would reach the same limit.
func overLimit(format string, args ...any) *Error {
	return &Error{Message: fmt.Sprintf(format, args...), code: codes.ResourceExhausted, kind: ErrLimit, cause: Reject(ErrLimit)}
}

// fromStatus makes an *Error of what gRPC or the broker said.
func fromStatus(err error) error {
	if err == nil {
		return nil
	}
	said := status.Convert(err)
	e := &Error{Message: said.Message(), code: said.Code(), kind: kinds[said.Code()]}
	if e.code == codes.Unimplemented && e.Message == "" {
		e.Message = "the endpoint does not serve this method; check the port and the version of the broker"
	}
	for _, detail := range said.Details() {
		switch detail := detail.(type) {
		case *errdetails.BadRequest:
			if len(detail.FieldViolations) > 0 {
				e.Field = detail.FieldViolations[0].Field
			}
		case *errdetails.ErrorInfo:
			e.Limit = detail.Metadata["limit"]
		case *errdetails.RetryInfo:
			e.RetryAfter = detail.RetryDelay.AsDuration()
		}
	}
	return e
}

// ofOneTask renames the field of a call for one task, which travels as the first of several: for its caller it is
// "payload", not "tasks[0].payload".
func ofOneTask(err error) error { return trimField(err, "tasks[0].") }

// trimField removes a prefix from the field that an error names.
func trimField(err error, prefix string) error {
	e, ok := errors.AsType[*Error](err)
	if !ok || !strings.HasPrefix(e.Field, prefix) {
		return err
	}
	renamed := *e
	renamed.Field = strings.TrimPrefix(e.Field, prefix)
	renamed.Message = strings.Replace(e.Message, e.Field, renamed.Field, 1)
	return &renamed
}
