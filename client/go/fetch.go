package penstock

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"penstock.internal/penstock/internal/pb"
)

// Fetched is a result and its origin.
type Fetched[T any] struct {
	Value T
	ID    string        // of the task that computed the value
	Age   time.Duration // of a cached value; 0 if the call waited for the task
	Stale bool          // the value is older than the TTL
}

// Fetch enqueues a task and waits for its result, like Client.EnqueueTask followed by Result. With the option Cache, a
// small cached result takes a single round trip. A context that ends does not cancel the task, which others may share.
//
// Within CachePolicy.StaleIfError, Fetch returns the previous result as soon as an attempt fails or the task is dead.
// It does the same if the task is unfinished shortly before the context's deadline.
func Fetch[T any](ctx context.Context, client *Client, task NewTask) (Fetched[T], error) {
	enqueued, err := client.enqueueOne(ctx, task, (*Client).sendForResult)
	if err != nil {
		return Fetched[T]{}, err
	}
	if lookup := enqueued.Cache; lookup != nil {
		if cached := lookup.response.GetCached(); cached != nil {
			return fetchCached[T](ctx, client, cached, lookup.Status == CacheStale)
		}
		if lookup.response.GetFallbackMaxAge() != nil {
			return fetchOrFallBack[T](ctx, client, enqueued.ID, lookup)
		}
	}
	return fetchTask[T](ctx, client, enqueued.ID)
}

// sendForResult enqueues a cached task with the unary call, because only its response includes the result.
func (c *Client) sendForResult(ctx context.Context, specs []*pb.TaskSpec) ([]Enqueued, error) {
	if len(specs) != 1 || specs[0].Cache == nil || c.backend != nil {
		return c.sendOnStream(ctx, specs)
	}
	if _, err := encodeTasks(specs); err != nil { // names a field with invalid UTF-8
		return nil, err
	}
	response, err := ask[pb.EnqueueResponse](ctx, c, "TaskService/Enqueue", &pb.EnqueueRequest{RequestId: rand.Text(), Task: specs[0]})
	if err != nil {
		return nil, withRemedy(trimField(err, "task."))
	}
	return c.readResults(specs, []*pb.EnqueueResult{response.Result})
}

func fetchTask[T any](ctx context.Context, client *Client, id string) (Fetched[T], error) {
	value, err := Result[T](ctx, client, id)
	return Fetched[T]{Value: value, ID: id}, err
}

func fetchFinished[T any](task *TaskInfo) (Fetched[T], error) {
	value, err := ResultOf[T](task)
	return Fetched[T]{Value: value, ID: task.ID}, err
}

func fetchCached[T any](ctx context.Context, client *Client, cached *pb.CachedResult, stale bool) (fetched Fetched[T], err error) {
	if cached.GetResultIncluded() {
		fetched, err = fetchFinished[T](&TaskInfo{ID: cached.TaskId, State: Completed, Result: cached.Result, ResultContentType: cached.ResultContentType})
	} else {
		fetched, err = fetchTask[T](ctx, client, cached.GetTaskId())
	}
	fetched.Age, fetched.Stale = cached.GetAge().AsDuration(), stale
	return fetched, err
}

// fetchOrFallBack implements StaleIfError. It reads the previous result only when needed, so that an invalidation during
// the wait takes effect.
func fetchOrFallBack[T any](ctx context.Context, client *Client, id string, lookup *CacheLookup) (Fetched[T], error) {
	waitCtx, cancel := reserveFallbackTime(ctx)
	defer cancel()
	task, err := client.wait(waitCtx, id, true)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return Fetched[T]{ID: id}, err
	}
	if err == nil && (task.State == Completed && task.ResultContentType != unavailableType || task.State == Cancelled) {
		return fetchFinished[T](task)
	}
	fetched, err := fetchFallback[T](ctx, client, id, lookup)
	switch {
	case !errors.Is(err, ErrNotFound):
		return fetched, err
	case task != nil && task.State == Dead:
		return fetchFinished[T](task)
	}
	return fetchTask[T](ctx, client, id)
}

func fetchFallback[T any](ctx context.Context, client *Client, id string, lookup *CacheLookup) (Fetched[T], error) {
	request := &pb.GetCachedResultRequest{Queue: lookup.queue, Key: lookup.Key, MaxAge: lookup.response.FallbackMaxAge}
	response, err := ask[pb.GetCachedResultResponse](ctx, client, "TaskService/GetCachedResult", request)
	if err != nil {
		return Fetched[T]{ID: id}, err
	}
	return fetchCached[T](ctx, client, response.Cached, response.Cached.GetTaskId() != id)
}

// reserveFallbackTime shortens a context by a quarter, and by at most a second.
func reserveFallbackTime(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/4, time.Second)))
}
