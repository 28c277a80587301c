package enqueue

import (
	"fmt"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// unknown is part of each error of Stream.Enqueue whose tasks may have reached the broker without a response.
const unknown = "; the outcome is unknown"

// MayBeStored reports whether the tasks of a failed Stream.Enqueue may be stored.
func MayBeStored(err error) bool {
	code := status.Code(err)
	return code == codes.Internal || code == codes.Unknown || strings.Contains(err.Error(), unknown)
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
