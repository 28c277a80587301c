package enqueue

import (
	"fmt"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
)

// SaysUnknown reports whether an error of Stream.Enqueue says that the tasks may be stored.
func SaysUnknown(err error) bool { return strings.Contains(err.Error(), "; the outcome is unknown") }

// SaysNotSent reports whether a timeout of Stream.Enqueue says that the tasks did not reach the broker.
func SaysNotSent(err error) bool {
	return strings.Contains(err.Error(), "; nothing was enqueued") || strings.Contains(err.Error(), "; nothing was sent")
}

// CheckSize fails if a call's encoded tasks do not fit into a message.
func CheckSize(tasks, bytes, limit int) error {
	if bytes > limit-frameOverhead {
		return tooLarge(tasks, bytes, limit)
	}
	return nil
}

func tooLarge(tasks, bytes, limit int) error {
	field, remedy := "tasks", "to store them all in several requests, use Client.EnqueueAll"
	if tasks == 1 {
		field, remedy = "tasks[0].payload", "pass large data with penstock.WithFile"
	}
	return invalid(field, fmt.Sprintf("the request is %d bytes, but the broker accepts at most %d (limits.message); %s", bytes, limit, remedy),
		&errdetails.ErrorInfo{Reason: "LIMIT", Domain: "penstock.dev", Metadata: map[string]string{"limit": "limits.message"}})
}
