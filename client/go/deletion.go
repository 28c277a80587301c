package penstock

import (
	"context"
	"crypto/rand"
	"slices"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A Deletion is the outcome of a deletion or its dry run. After a lost response, it counts only what the retry found.
type Deletion struct {
	Deleted  int
	Related  RelatedTasks
	Warnings []string
}

// RelatedTasks is what a deletion did with children, at any depth, and events.
type RelatedTasks struct {
	Deleted int
	Pending int // still running; the broker deletes them when they end
	Kept    int // a warning gives the reason
}

// Delete deletes a task with its data, children and events. It fails with ErrState if the task is running.
func (c *Client) Delete(ctx context.Context, id string) error {
	_, err := c.DeleteTask(ctx, id)
	return err
}

// DeleteTask is Delete, and reports the outcome.
func (c *Client) DeleteTask(ctx context.Context, id string) (*Deletion, error) {
	deletion, err := c.delete(ctx, &pb.DeleteTaskRequest{TaskId: id})
	if err == nil {
		deletion.Deleted = 1 // a retry reports 0
	}
	return deletion, err
}

// DeleteUnique is DeleteTask for all retained tasks with a unique key.
func (c *Client) DeleteUnique(ctx context.Context, queue, uniqueKey string, options ...LookupOption) (*Deletion, error) {
	taskType, group, err := checkLookup(queue, uniqueKey, options)
	if err != nil {
		return nil, err
	}
	return c.delete(ctx, &pb.DeleteTaskRequest{Queue: queue, UniqueKey: uniqueKey, Type: taskType, Group: group})
}

// PreviewDelete is a dry run of DeleteTask.
func (c *Client) PreviewDelete(ctx context.Context, id string) (*Deletion, error) {
	return c.previewDelete(ctx, &pb.PreviewDeleteTaskRequest{TaskId: id})
}

// PreviewDeleteUnique is a dry run of DeleteUnique.
func (c *Client) PreviewDeleteUnique(ctx context.Context, queue, uniqueKey string, options ...LookupOption) (*Deletion, error) {
	taskType, group, err := checkLookup(queue, uniqueKey, options)
	if err != nil {
		return nil, err
	}
	return c.previewDelete(ctx, &pb.PreviewDeleteTaskRequest{Queue: queue, UniqueKey: uniqueKey, Type: taskType, Group: group})
}

func (c *Client) delete(ctx context.Context, request *pb.DeleteTaskRequest) (*Deletion, error) {
	request.RequestId = rand.Text()
	return deletionOf(ask[pb.DeleteTaskResponse](ctx, c, "TaskService/DeleteTask", request))
}

func (c *Client) previewDelete(ctx context.Context, request *pb.PreviewDeleteTaskRequest) (*Deletion, error) {
	response, err := ask[pb.PreviewDeleteTaskResponse](ctx, c, "TaskService/PreviewDeleteTask", request)
	return deletionOf(response.GetPreview(), err)
}

func deletionOf(response *pb.DeleteTaskResponse, err error) (*Deletion, error) {
	if err != nil {
		return nil, err
	}
	deletion := &Deletion{}
	shape.Read(response, deletion)
	return deletion, nil
}

// checkErasure keeps an accidentally empty customer ID, which looks like an omitted one, from erasing a whole queue.
func checkErasure(spec BulkSpec) error {
	f := spec.Filter
	if spec.Action != BulkDelete || !slices.Contains(f.States, Completed) {
		return nil
	}
	if f.Tag+f.Group+f.Key+f.UniqueKey+f.Parent+f.Where+f.Text != "" || !f.EndCreateTime.IsZero() {
		return nil
	}
	return invalid("spec.filter", "deleting completed tasks needs a tag, group, key, parent or payload condition; "+
		"to select by age or type alone, set EndCreateTime")
}
