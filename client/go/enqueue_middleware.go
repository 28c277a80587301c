package penstock

import (
	"context"
	"fmt"
	"slices"
)

// An EnqueueFunc enqueues tasks and returns one result for each. The results of follow-up tasks are empty, because those
// get their ids when their parent completes. So are those of EnqueueAll and of transactional enqueues.
type EnqueueFunc func(ctx context.Context, tasks []NewTask) ([]Enqueued, error)

// An EnqueueMiddleware wraps enqueues. It may change the tasks, or return an error instead of calling next.
type EnqueueMiddleware func(next EnqueueFunc) EnqueueFunc

// Use wraps all later enqueues of this client in middleware, the first one outermost.
func (c *Client) Use(middleware ...EnqueueMiddleware) {
	for {
		before, all := c.middleware.Load(), slices.Clone(middleware)
		if before != nil {
			all = slices.Concat(*before, middleware)
		}
		if c.middleware.CompareAndSwap(before, &all) {
			return
		}
	}
}

func (c *Client) throughMiddleware(ctx context.Context, tasks []NewTask, next EnqueueFunc) ([]Enqueued, error) {
	if middleware := c.middleware.Load(); middleware != nil {
		return enqueueThrough(ctx, *middleware, tasks, next)
	}
	return next(ctx, tasks)
}

func enqueueThrough(ctx context.Context, middleware []EnqueueMiddleware, tasks []NewTask, next EnqueueFunc) ([]Enqueued, error) {
	copies := make([]NewTask, len(tasks)) // changes must not reach the caller's tasks
	for i, task := range tasks {
		task.Options = slices.Clone(task.Options)
		copies[i] = task
	}
	for _, wrap := range slices.Backward(middleware) {
		next = wrap(next)
	}
	results, err := next(ctx, copies)
	if err == nil && len(results) != len(tasks) {
		return nil, fmt.Errorf("penstock: enqueue middleware returned %d results for %d tasks; return one for each task", len(results), len(tasks))
	}
	return results, err
}
