package penstock

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

// An EnqueueFunc enqueues tasks and returns one result for each. The results of follow-up tasks are empty, because those
// get their ids when their parent completes.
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

func enqueueThrough(ctx context.Context, middleware []EnqueueMiddleware, tasks []NewTask, next EnqueueFunc) ([]Enqueued, error) {
	copies := make([]NewTask, len(tasks)) // changes must not reach the caller's tasks
	for i, task := range tasks {
		task.Options = slices.Clone(task.Options)
		if slices.ContainsFunc(task.Options, func(o TaskOption) bool { return o.field == "workflow" }) {
			task.Options = append(task.Options, option(middlewareStart, func(*pb.TaskSpec) {}))
		}
		copies[i] = task
	}
	for _, wrap := range slices.Backward(middleware) {
		next = wrap(next)
	}
	results, err := next(ctx, copies)
	if len(tasks) > 0 && len(copies[0].Options) > len(tasks[0].Options) {
		noteAddedOptions(copies[0].Options[len(tasks[0].Options):])
	}
	if err == nil && len(results) != len(tasks) {
		return nil, fmt.Errorf("penstock: enqueue middleware returned %d results for %d tasks; return one for each task", len(results), len(tasks))
	}
	return results, err
}

// middlewareStart is the field of an empty option that precedes what middleware adds to a graph.
const middlewareStart = "middleware"

// addStepHeaders gives headers to all steps of a graph that have no value for them.
func addStepHeaders(graph *pb.Workflow, headers map[string]string) {
	for _, step := range graph.GetSteps() {
		if task := step.GetTask(); task != nil {
			merged := maps.Clone(headers)
			maps.Copy(merged, task.Headers)
			task.Headers = merged
			addStepHeaders(task.Workflow, headers)
		}
	}
}

// shareAddedHeaders passes the headers that middleware has set on a graph to its steps, which do the work.
func shareAddedHeaders(spec *pb.TaskSpec, before map[string]string) {
	added := maps.Clone(spec.Headers)
	if maps.DeleteFunc(added, func(name, value string) bool { return before[name] == value }); len(added) > 0 {
		spec.Workflow = proto.Clone(spec.Workflow).(*pb.Workflow) // the definition shares it
		addStepHeaders(spec.Workflow, added)
	}
}
