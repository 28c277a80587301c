package penstock

import (
	"context"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"penstock.internal/penstock/internal/errstate"
	"penstock.internal/penstock/internal/warning"
)

// A suspension passes through the handler's deferred calls and error branches, as a failure would. Go does not show those
// to a library, but I/O in them consults the handler's context.

var (
	ownPackage = reflect.TypeFor[Task]().PkgPath()
	ioCallers  = []string{
		ownPackage + ".(*Client).", "net.", "net/http.", "os/exec.", "database/sql.(*DB).", "database/sql.(*Conn).",
		"google.golang.org/grpc", "github.com/jackc/pgx", "github.com/redis/", "go.mongodb.org/",
	}
)

// noteUse takes no lock, because any code may call a context.
func (c *taskContext) noteUse() {
	if journal := c.journal.Load(); journal != nil && journal.IsUnwinding() && isInIO() {
		c.cleanedUp.Store(true)
	}
}

func isInIO() bool {
	callers := make([]uintptr, 64)
	for frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers)]); ; {
		frame, more := frames.Next()
		if !more || frame.Function == ownPackage+".(*Worker).execute" || frame.Function == "context.removeChild" {
			return false
		}
		if slices.ContainsFunc(ioCallers, func(prefix string) bool { return strings.HasPrefix(frame.Function, prefix) }) {
			return true
		}
	}
}

// handlerReturned exempts middleware, which is meant to run each time.
func (t *Task) handlerReturned() {
	if t.run == nil { // middleware has replaced the task
		return
	}
	if journal := t.context().journal.Load(); journal != nil {
		journal.EndUnwinding()
	}
}

// checkSuspension warns if the handler has treated its suspension as something else. It may return a handled failure, as
// a saga does while its compensation waits, because the next run gets that again.
func (c *taskContext) checkSuspension(returned error, handled []error) {
	if c.cleanedUp.Load() {
		c.task.warn(warning.CleanupAtSuspension, "the handler did I/O after a step returned ErrSuspended, so a deferred call or an error branch may undo work that the workflow still needs; return ErrSuspended first, and clean up with penstock.Defer")
	}
	if !wrapsEndlessly(returned, 0) && !isOnlySuspension(returned, handled) {
		c.task.warn(warning.IgnoredSuspension, "the task is suspended, so the result or other error that its handler returned is discarded; return ErrSuspended before handling other errors, and use Parallel for branches that can fail")
	}
}

func isOnlySuspension(err error, handled []error) bool {
	if err == nil {
		return false
	}
	if slices.ContainsFunc(handled, func(ofStep error) bool { return includesError(ofStep, err) }) {
		return true
	}
	if inner := errstate.Unwrap(err); len(inner) == 1 && inner[0] != nil || errstate.TypeOf(err) == "*errors.joinError" {
		return !slices.ContainsFunc(inner, func(one error) bool { return !isOnlySuspension(one, handled) })
	}
	text, _ := errorText(err)
	return err == context.Canceled || includesError(err, ErrSuspended) || strings.Contains(text, ErrSuspended.Error())
}
