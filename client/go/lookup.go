package penstock

import (
	"context"
	"iter"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
)

// A LookupOption narrows a call by unique key. The call fails with ErrState if the key selects tasks of several types or
// groups.
type LookupOption struct{ taskType, group *string }

// OfType selects only tasks of this type.
func OfType(taskType string) LookupOption { return LookupOption{taskType: &taskType} }

// InGroup selects only tasks of this group, or those without a group if it is empty.
func InGroup(group string) LookupOption { return LookupOption{group: &group} }

// GetUnique is Get for the newest task with a unique key.
func (c *Client) GetUnique(ctx context.Context, queue, uniqueKey string, options ...LookupOption) (*TaskInfo, error) {
	taskType, group, err := checkLookup(queue, uniqueKey, options)
	if err != nil {
		return nil, err
	}
	return c.get(ctx, &pb.GetTaskRequest{Queue: queue, UniqueKey: uniqueKey, Type: taskType, Group: group})
}

// WaitUnique is Wait for the task that the key selects when the call starts.
func (c *Client) WaitUnique(ctx context.Context, queue, uniqueKey string, options ...LookupOption) (*TaskInfo, error) {
	taskType, group, err := checkLookup(queue, uniqueKey, options)
	if err != nil {
		return nil, err
	}
	return c.waitFor(ctx, &pb.WaitTaskRequest{Queue: queue, UniqueKey: uniqueKey, Type: taskType, Group: group, Timeout: durationpb.New(0)})
}

// WatchUnique is Watch for the task that the key selects when the loop starts.
func (c *Client) WatchUnique(ctx context.Context, queue, uniqueKey string, options ...LookupOption) iter.Seq2[*TaskInfo, error] {
	return func(yield func(*TaskInfo, error) bool) {
		task, err := c.GetUnique(ctx, queue, uniqueKey, options...)
		if err != nil {
			yield(nil, err)
			return
		}
		c.Watch(ctx, task.ID)(yield)
	}
}

// ExplainUnique is Explain for the task that GetUnique returns.
func (c *Client) ExplainUnique(ctx context.Context, queue, uniqueKey string, options ...LookupOption) (*Explanation, error) {
	taskType, group, err := checkLookup(queue, uniqueKey, options)
	if err != nil {
		return nil, err
	}
	return c.explain(ctx, &pb.ExplainTaskRequest{Queue: queue, UniqueKey: uniqueKey, Type: taskType, Group: group})
}

// CancelUnique is Cancel for the task that GetUnique returns. Callers cannot join a task that has a unique key, so it
// needs no force. It cancels both the holder of the key and its successor.
func (c *Client) CancelUnique(ctx context.Context, queue, uniqueKey, reason string, options ...LookupOption) (bool, error) {
	taskType, group, err := checkLookup(queue, uniqueKey, options)
	if err != nil {
		return false, err
	}
	return c.cancel(ctx, &pb.CancelTaskRequest{Queue: queue, UniqueKey: uniqueKey, Type: taskType, Group: group, Reason: reason})
}

// checkLookup validates the arguments of a call by unique key, and returns the type and the group of its request.
func checkLookup(queue, uniqueKey string, options []LookupOption) (taskType string, group *string, err error) {
	for _, field := range []struct{ name, value string }{{"queue", queue}, {"unique_key", uniqueKey}} {
		if field.value == "" || !utf8.ValidString(field.value) {
			return "", nil, invalid(field.name, "must be a nonempty UTF-8 string")
		}
	}
	for _, option := range options {
		if option.taskType != nil {
			taskType = *option.taskType
			if err := checkName("type", taskType, 256); err != nil {
				return "", nil, err
			}
		}
		if option.group != nil {
			if group = option.group; !utf8.ValidString(*group) {
				return "", nil, invalid("group", "must be a UTF-8 string")
			}
		}
	}
	return taskType, group, nil
}
