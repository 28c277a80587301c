package penstock

import (
	"context"
	"errors"
	"slices"
	"time"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A CachePolicy says how long the broker reuses a task's result. Each duration is at most 365 days.
type CachePolicy struct {
	// Key replaces the payload as the identity of the result. Headers still count; see CacheVary.
	Key string
	// TTL is how long a result is fresh, counted from the task's completion. Required.
	TTL time.Duration
	// StaleWhileRevalidate is how long after the TTL the result is still returned, while one task refreshes it.
	StaleWhileRevalidate time.Duration
	// StaleIfError is how long after the TTL Fetch returns the result if the new task fails or takes too long.
	StaleIfError time.Duration
	// EffectiveKey is the key or its default. Only the broker sets it.
	EffectiveKey string
}

// Cache reuses the result of an equal task instead of running a new one. It requires the read-payloads permission, and
// cannot be combined with Unique, Delay or RunAt.
func Cache(policy CachePolicy) TaskOption {
	policy.EffectiveKey = ""
	return checked("cache", func(spec *pb.TaskSpec) error {
		spec.Cache = &pb.CachePolicy{}
		return shape.Write(policy, spec.Cache)
	})
}

// CacheKey replaces the key of an earlier option Cache, such as that of a Definition.
func CacheKey(key string) TaskOption {
	return checked("cache", func(spec *pb.TaskSpec) error {
		if spec.Cache == nil {
			return errors.New("the option CacheKey must follow the option Cache")
		}
		spec.Cache.Key = key
		return nil
	})
}

// CacheVary names the headers on which the result of an earlier option Cache depends, which may be none. Default: all
// except trace context.
func CacheVary(headers ...string) TaskOption {
	return checked("cache", func(spec *pb.TaskSpec) error {
		if spec.Cache == nil {
			return errors.New("the option CacheVary must follow the option Cache")
		}
		spec.Cache.Vary = &pb.CacheVary{Headers: slices.Clone(headers)}
		return nil
	})
}

// NoCache removes an earlier option Cache, so the task neither reads nor fills the cache. A cached Definition needs it
// in a schedule, as a workflow's child and as a follow-up task.
func NoCache() TaskOption {
	return option("cache", func(spec *pb.TaskSpec) { spec.Cache = nil })
}

// A CacheStatus is what an enqueue found in the result cache.
type CacheStatus string

// The values of CacheStatus.
const (
	CacheMiss   CacheStatus = "miss"   // nothing usable, so the task was enqueued
	CacheHit    CacheStatus = "hit"    // a fresh result
	CacheStale  CacheStatus = "stale"  // a result within StaleWhileRevalidate
	CacheJoined CacheStatus = "joined" // an unfinished task that computes the result
)

// A CacheLookup describes how the result cache handled an enqueue.
type CacheLookup struct {
	Status        CacheStatus
	Key           string        // for ResultCache.Invalidate
	Cached        *CachedResult // set with CacheHit and CacheStale
	RefreshTaskID string        // set with CacheStale, unless the queue rejected the refresh

	queue    string // after middleware
	response *pb.CacheLookup
}

// A CachedResult identifies a result in the cache.
type CachedResult struct {
	TaskID string
	Age    time.Duration // since the task's completion
}

// CacheStats counts a queue's lookups and invalidations since the broker started or became the leader.
type CacheStats struct {
	Hits          int
	Stale         int
	Joined        int
	Misses        int
	Invalidations int
}

func readLookup(spec *pb.TaskSpec, response *pb.CacheLookup) *CacheLookup {
	lookup := &CacheLookup{queue: spec.Queue, response: response}
	shape.Read(response, lookup)
	return lookup
}

// ResultCache invalidates cached results, which requires the operate permission. Tasks that were enqueued before an
// invalidation still run, but are neither joined nor cached.
type ResultCache struct{ client *Client }

// Cache has the calls that invalidate cached results.
func (c *Client) Cache() ResultCache { return ResultCache{c} }

// Invalidate removes a key, and reports whether it had a result or an unfinished task.
func (r ResultCache) Invalidate(ctx context.Context, queue, key string) (found bool, err error) {
	return r.invalidate(ctx, &pb.InvalidateCacheRequest{Queue: queue, Target: &pb.InvalidateCacheRequest_Key{Key: key}})
}

// InvalidateAll removes all keys of a queue, and reports whether the queue exists.
func (r ResultCache) InvalidateAll(ctx context.Context, queue string) (found bool, err error) {
	return r.invalidate(ctx, &pb.InvalidateCacheRequest{Queue: queue, Target: &pb.InvalidateCacheRequest_All{All: true}})
}

// InvalidateTask is Invalidate for the key that a task would use. Nothing is enqueued, but the task passes through the
// client's enqueue middleware, because a changed queue, group or payload selects another key. For the
// same reason, its files are uploaded and then deleted.
func (r ResultCache) InvalidateTask(ctx context.Context, task NewTask) (found bool, err error) {
	uploader := r.client.newUploader(0)
	defer uploader.Abort(ctx)
	_, err = r.client.throughMiddleware(ctx, []NewTask{task}, func(ctx context.Context, tasks []NewTask) ([]Enqueued, error) {
		for _, task := range tasks {
			spec, err := task.spec()
			if err == nil {
				err = ofOneTask(uploadFiles(ctx, uploader, []NewTask{task}, []*pb.TaskSpec{spec}))
			}
			if err != nil {
				return nil, err
			}
			removed, err := r.invalidate(ctx, &pb.InvalidateCacheRequest{Queue: spec.Queue, Target: &pb.InvalidateCacheRequest_Task{Task: spec}})
			if err != nil {
				return nil, trimField(err, "task.")
			}
			found = found || removed
		}
		return make([]Enqueued, len(tasks)), nil
	})
	return found, err
}

func (r ResultCache) invalidate(ctx context.Context, request *pb.InvalidateCacheRequest) (bool, error) {
	response, err := ask[pb.InvalidateCacheResponse](ctx, r.client, "TaskService/InvalidateCache", request)
	return response.GetFound(), err
}
