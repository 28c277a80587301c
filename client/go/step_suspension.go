package penstock

import (
	"reflect"
	"runtime"
	"slices"
	"strings"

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

// checkSuspension warns if the handler has cleaned up after its suspension.
func (c *taskContext) checkSuspension() {
	if c.cleanedUp.Load() {
		c.task.warn(warning.CleanupAtSuspension, "the handler did I/O after a step returned ErrSuspended, so a deferred call or an error branch may undo work that the workflow still needs; return ErrSuspended first, and clean up with penstock.Defer")
	}
}
