package penstocktest

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/pb"
)

// baseKeyOf hashes the same fields as the broker, but to a different value.
func baseKeyOf(spec *pb.TaskSpec) string {
	var inputs []string
	for _, file := range spec.Files {
		inputs = append(inputs, fmt.Sprintf("%q %q %s", file.Name, file.ContentType, file.Sha256))
	}
	slices.Sort(inputs)
	hash := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %s", spec.Type, spec.Group, inputs, spec.Payload))
	return cmp.Or(spec.Cache.GetKey(), fmt.Sprintf("%x", hash))
}

// cacheKeyOf adds the headers on which the result depends.
func cacheKeyOf(spec *pb.TaskSpec) string {
	selected := bridge.KeyHeaders(spec)
	if len(selected) == 0 {
		return baseKeyOf(spec)
	}
	return fmt.Sprintf("%s%s%.16x", baseKeyOf(spec), bridge.VariantMark, sha256.Sum256(fmt.Appendf(nil, "%q", selected)))
}

func withoutVariant(key string) string {
	base, _, _ := strings.Cut(key, bridge.VariantMark)
	return base
}

func (t *task) inCache() bool {
	return t.cacheKey != "" && t.State != pb.TaskState_TASK_STATE_DEAD
}

// lookUpCache returns the task that has or computes the result, or nil for a miss.
func (s *store) lookUpCache(tasks []*task, spec *pb.TaskSpec) (*task, *pb.CacheLookup, error) {
	policy := spec.Cache
	if policy == nil {
		return nil, nil, nil
	}
	key, ttl := cacheKeyOf(spec), policy.Ttl.AsDuration()
	lifetime := ttl + max(policy.StaleWhileRevalidate.AsDuration(), policy.StaleIfError.AsDuration())
	for _, other := range slices.Backward(tasks) {
		age := s.advanced - other.completed
		switch {
		case !other.inCache() || other.Spec.Queue != spec.Queue || other.cacheKey != key || other.finished() && age >= lifetime:
		case other.Spec.Type != spec.Type || other.Spec.Group != spec.Group:
			return nil, nil, status.Errorf(codes.InvalidArgument, "cache.key: %q is in use by another type or group; choose another key", key)
		case !other.finished():
			return other, &pb.CacheLookup{Status: pb.CacheStatus_CACHE_STATUS_JOINED, Key: key}, nil
		case age < ttl:
			cached := &pb.CachedResult{TaskId: other.TaskId, Age: durationpb.New(age)}
			return other, &pb.CacheLookup{Status: pb.CacheStatus_CACHE_STATUS_HIT, Key: key, Cached: cached}, nil
		default:
			return nil, nil, bridge.Unsupported("stale results")
		}
	}
	return nil, &pb.CacheLookup{Status: pb.CacheStatus_CACHE_STATUS_MISS, Key: key}, nil
}

func (s *store) invalidateCache(request *pb.InvalidateCacheRequest) (found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := request.GetKey()
	if spec := request.GetTask(); spec != nil {
		key = baseKeyOf(spec)
	}
	for _, t := range s.tasks {
		if t.Spec.Queue == request.Queue && (request.GetAll() || t.inCache() && withoutVariant(t.cacheKey) == withoutVariant(key)) {
			t.cacheKey, found = "", true
		}
	}
	return found
}
