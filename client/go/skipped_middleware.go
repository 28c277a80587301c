package penstock

import (
	"fmt"
	"sync/atomic"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

// What enqueue middleware has added to tasks in this process.
var middlewareAdds struct{ group, headers atomic.Bool }

func noteAddedOptions(options []TaskOption) {
	for _, option := range options {
		if option.field == "group" && !middlewareAdds.group.Load() {
			middlewareAdds.group.Store(true)
		} else if option.field == "headers" && !middlewareAdds.headers.Load() {
			middlewareAdds.headers.Store(true)
		}
	}
}

// checkInheritance warns if a follow-up task or a child lacks what middleware may have given its parent.
func (t *Task) checkInheritance(headers map[string]string) {
	if t.worker == nil || t.worker.options.EnqueueMiddleware != nil {
		return
	}
	lost := ""
	for name := range t.Headers {
		if _, kept := headers[name]; !kept && name != "baggage" && bridge.IsApplicationHeader(name) {
			lost = "header " + name
		}
	}
	if lost != "" {
		t.warn(warning.SkippedMiddleware, fmt.Sprintf("a follow-up task or child lacks its parent's %s, because a client's middleware does not apply to it; set WorkerOptions.EnqueueMiddleware, to an empty slice if none is needed", lost))
	}
}

func (c *Client) checkScheduledTask(schedule string, spec *pb.TaskSpec) {
	if c.middleware.Load() != nil && (middlewareAdds.group.Load() && spec.Group == "" || middlewareAdds.headers.Load() && len(spec.Headers) == 0) {
		c.warnings.Raise(warning.SkippedMiddleware, schedule, "the tasks of a schedule bypass the client's middleware, so they lack its group or headers; set those in the schedule's Task")
	}
}
