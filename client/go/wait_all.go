package penstock

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
)

const waitTasksMax = 1000 // in one request

// Settled is the outcome of one task of WaitAll.
type Settled[T any] struct {
	Value T
	// Err is what Result would return for the task, such as an *EndedError or ErrNotFound.
	Err error
	// Task is nil if the broker could not return it.
	Task *TaskInfo
}

// WaitAll waits until all tasks have finished, and returns their outcomes in the order of the IDs. Like Client.Wait, it
// waits as long as the context allows, also over restarts of the broker. A task that fails does not fail the call.
func WaitAll[T any](ctx context.Context, client *Client, ids []string) ([]Settled[T], error) {
	return waitAll[T](ctx, client, ids, "")
}

// waitAll decodes only the results of taskType, unless that is empty.
func waitAll[T any](ctx context.Context, client *Client, ids []string, taskType string) ([]Settled[T], error) {
	settled := make([]Settled[T], len(ids))
	err := client.waitTasks(ctx, ids, func(i int, entry *pb.WaitTasksResponse_Entry) {
		one := &settled[i]
		if entry.Task == nil {
			one.Err = fromStatus(status.Error(orDefault(codes.Code(entry.ErrorCode), codes.Internal), entry.ErrorMessage))
			return
		}
		one.Task = taskInfo(entry.Task)
		if actual := one.Task.Spec.Type; taskType != "" && actual != "" && actual != taskType {
			one.Err = fromStatus(status.Errorf(codes.FailedPrecondition, "task %s has the type %q, not %q", one.Task.ID, actual, taskType))
			return
		}
		one.Value, one.Err = ResultOf[T](one.Task)
	})
	if err != nil {
		return nil, err
	}
	return settled, nil
}

// waitTasks calls settle once for each position in ids.
func (c *Client) waitTasks(ctx context.Context, ids []string, settle func(int, *pb.WaitTasksResponse_Entry)) error {
	const done = -1
	var window []int // the positions in the current request
	for next := 0; next < len(ids) || len(window) > 0; {
		for ; next < len(ids) && len(window) < waitTasksMax; next++ {
			window = append(window, next)
		}
		request, response := &pb.WaitTasksRequest{Timeout: durationpb.New(waitPiece)}, &pb.WaitTasksResponse{}
		for _, i := range window {
			request.TaskIds = append(request.TaskIds, ids[i])
		}
		subject := func() string {
			return fmt.Sprintf("%d tasks, of which %d are known to be finished", len(ids), next-len(window))
		}
		if err := c.longCall(ctx, "TaskService/WaitTasks", request, response, subject); err != nil {
			return err
		}
		for _, entry := range response.Entries {
			if int(entry.Index) >= len(window) || window[entry.Index] == done {
				return &Error{Message: "the broker returned a task that the call does not wait for", code: codes.Internal}
			}
			settle(window[entry.Index], entry)
			window[entry.Index] = done
		}
		window = slices.DeleteFunc(window, func(i int) bool { return i == done })
	}
	return nil
}
