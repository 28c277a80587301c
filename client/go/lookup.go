package penstock

import (
	"context"
	"crypto/rand"
	"errors"
	"iter"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

// GetUnique is Get for the task that holds a unique key, or else the newest retained task with it.
func (c *Client) GetUnique(ctx context.Context, queue, uniqueKey string) (*TaskInfo, error) {
	return byKey(ctx, c.get, &pb.GetTaskRequest{Queue: queue, UniqueKey: uniqueKey})
}

// WaitUnique is Wait for the task that the key selects when the call starts.
func (c *Client) WaitUnique(ctx context.Context, queue, uniqueKey string) (*TaskInfo, error) {
	return byKey(ctx, c.waitFor, &pb.WaitTaskRequest{Queue: queue, UniqueKey: uniqueKey, Timeout: durationpb.New(0)})
}

// WatchUnique is Watch for the task that the key selects when the loop starts.
func (c *Client) WatchUnique(ctx context.Context, queue, uniqueKey string) iter.Seq2[*TaskInfo, error] {
	return func(yield func(*TaskInfo, error) bool) {
		task, err := c.GetUnique(ctx, queue, uniqueKey)
		if err != nil {
			yield(nil, err)
			return
		}
		c.Watch(ctx, task.ID)(yield)
	}
}

// ExplainUnique is Explain for the task that GetUnique returns.
func (c *Client) ExplainUnique(ctx context.Context, queue, uniqueKey string) (*Explanation, error) {
	return byKey(ctx, c.explain, &pb.ExplainTaskRequest{Queue: queue, UniqueKey: uniqueKey})
}

// CancelUnique is Cancel for the task that GetUnique returns.
func (c *Client) CancelUnique(ctx context.Context, queue, uniqueKey, reason string) (bool, error) {
	cancel := func(ctx context.Context, request *pb.CancelTaskRequest) (*pb.CancelTaskResponse, error) {
		return ask[pb.CancelTaskResponse](ctx, c, "TaskService/CancelTask", request)
	}
	response, err := byKey(ctx, cancel, &pb.CancelTaskRequest{Queue: queue, UniqueKey: uniqueKey, Reason: reason, RequestId: rand.Text()})
	if err != nil {
		return false, err
	}
	if response.Warning != "" {
		c.warnings.Raise(warning.CancelSideEffect, response.TaskId, response.Warning)
	}
	return response.State == pb.TaskState_TASK_STATE_CANCELLED, nil
}

type keyRequest interface {
	GetQueue() string
	GetUniqueKey() string
}

// byKey validates and makes a call that selects its task by unique key.
func byKey[Request keyRequest, Result any](ctx context.Context, call func(context.Context, Request) (*Result, error), request Request) (*Result, error) {
	for _, field := range []struct{ name, value string }{{"queue", request.GetQueue()}, {"unique_key", request.GetUniqueKey()}} {
		if field.value == "" || !utf8.ValidString(field.value) {
			return nil, invalid(field.name, "must be a nonempty UTF-8 string")
		}
	}
	result, err := call(ctx, request)
	return result, detectOldBroker(err)
}

// detectOldBroker translates the error of a call by key. An older broker ignores the key, and reports that IDs are missing.
func detectOldBroker(err error) error {
	var rejection *Error
	if errors.As(err, &rejection) && (rejection.Field == "task_id" || rejection.Field == "task_ids") {
		return &Error{Message: "the broker cannot find tasks by unique key; upgrade it", code: codes.Unimplemented}
	}
	return err
}
