package penstocktest

import (
	"cmp"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/enqueue"
	"penstock.internal/penstock/internal/pb"
)

// The broker's defaults.
const (
	defaultMaxAttempts = 20
	defaultPriority    = 5
	stepsMax           = 1000
	payloadBytesMax    = 1 << 20
	messageBytesMax    = 4 << 20
)

func maxAttempts(spec *pb.TaskSpec) int32 {
	return cmp.Or(spec.RetryPolicy.GetMaxAttempts(), defaultMaxAttempts)
}

// A store holds the tasks of a Queue and serves its client. Handlers run without its lock.
type store struct {
	inline bool

	mu       sync.Mutex
	advanced time.Duration
	tasks    []*task // in the order of their enqueue
	open     []*task // the unfinished ones
	byID     map[string]*task
	contents map[string]*content // by file ID
	runners  []bridge.Runner
	token    uint64
}

type task struct {
	*pb.Task
	journal
	stream
	firstDue, due time.Duration // on the scale of store.advanced, so that real time decides nothing
	log           []*pb.LogLine
	followUps     []*pb.TaskSpec // of the checkpoint
	attached      []*attachment
	completed     time.Duration // on the same scale
	cacheKey      string        // empty without a cache, and after an invalidation
}

func (t *task) finished() bool { return t.EndTime != nil }

func newStore(inline bool) *store {
	return &store{inline: inline, byID: map[string]*task{}, contents: map[string]*content{}}
}

func (s *store) now() *timestamppb.Timestamp { return timestamppb.New(time.Now().Add(s.advanced)) }

func (s *store) specs() []*pb.TaskSpec {
	s.mu.Lock()
	defer s.mu.Unlock()
	specs := make([]*pb.TaskSpec, len(s.tasks))
	for i, task := range s.tasks {
		specs[i] = proto.Clone(task.Spec).(*pb.TaskSpec)
	}
	return specs
}

func (s *store) Enqueue(specs []*pb.TaskSpec) ([]*pb.EnqueueResult, error) {
	if err := enqueue.CheckSize(len(specs), proto.Size(&pb.EnqueueStreamRequest{Tasks: specs}), messageBytesMax); err != nil {
		return nil, err
	}
	s.mu.Lock()
	results, err := s.add(specs)
	s.mu.Unlock()
	if err == nil && s.inline {
		err = s.runUntilIdle()
	}
	return results, err
}

// add stores all tasks or none.
func (s *store) add(specs []*pb.TaskSpec) ([]*pb.EnqueueResult, error) {
	tasks := s.tasks
	var results []*pb.EnqueueResult
	for _, spec := range specs {
		if spec.Workflow != nil {
			return nil, bridge.Unsupported("graphs")
		}
		if spec.Signal != nil {
			return nil, bridge.Unsupported("WithSignal")
		}
		if len(spec.Payload) > payloadBytesMax {
			return nil, overLimit("limits.payload", "the payload has %d bytes, but the default limits.payload is %d; pass large data as a file", len(spec.Payload), payloadBytesMax)
		}
		if err := s.checkFiles(spec.Files...); err != nil {
			return nil, err
		}
		holder, err := holderOfKey(tasks, spec)
		if err != nil {
			return nil, err
		}
		if holder != nil {
			results = append(results, &pb.EnqueueResult{TaskId: holder.TaskId, Duplicate: true})
			continue
		}
		holder, lookup, err := s.lookUpCache(tasks, spec)
		if err != nil {
			return nil, err
		}
		if holder != nil {
			results = append(results, &pb.EnqueueResult{TaskId: holder.TaskId, Duplicate: true, Cache: lookup})
			continue
		}
		due := s.advanced + spec.GetDelay().AsDuration()
		if at := spec.GetRunTime(); at != nil {
			due = max(due, time.Until(at.AsTime()))
		}
		added := &task{firstDue: due, due: due, cacheKey: lookup.GetKey(), Task: &pb.Task{
			TaskId: rand.Text(), State: pb.TaskState_TASK_STATE_AVAILABLE, Spec: proto.Clone(spec).(*pb.TaskSpec),
			CreateTime: s.now(), MaxAttempts: maxAttempts(spec), Priority: cmp.Or(spec.Priority, proto.Int32(defaultPriority)),
		}}
		tasks = append(tasks, added)
		results = append(results, &pb.EnqueueResult{TaskId: added.TaskId, Cache: lookup})
	}
	for _, added := range tasks[len(s.tasks):] {
		s.byID[added.TaskId] = added
		s.open = append(s.open, added)
		s.useFiles(added.Spec.Files...)
	}
	s.tasks = tasks
	return results, nil
}

func holderOfKey(tasks []*task, spec *pb.TaskSpec) (*task, error) {
	if spec.UniqueKey == nil {
		return nil, nil
	}
	plain := &pb.UniqueKey{Key: spec.UniqueKey.Key}
	for _, other := range tasks {
		switch {
		case !sameUniqueKey(other.Spec, spec):
		case !proto.Equal(spec.UniqueKey, plain) || !proto.Equal(other.Spec.UniqueKey, plain):
			return nil, bridge.Unsupported("duplicates of a unique key with a window, scope or conflict policy")
		case !other.finished():
			return other, nil
		}
	}
	return nil, nil
}

func sameUniqueKey(a, b *pb.TaskSpec) bool {
	return a.Queue == b.Queue && a.Type == b.Type && a.Group == b.Group && a.UniqueKey.GetKey() == b.UniqueKey.GetKey()
}

// A keyRequest may select its task by unique key.
type keyRequest interface {
	proto.Message
	GetQueue() string
	GetUniqueKey() string
	GetType() string
	GetGroup() string
}

func selects(request keyRequest, spec *pb.TaskSpec) bool {
	message := request.ProtoReflect()
	hasGroup := message.Has(message.Descriptor().Fields().ByName("group"))
	return spec.Queue == request.GetQueue() && spec.UniqueKey.GetKey() == request.GetUniqueKey() &&
		cmp.Or(request.GetType(), spec.Type) == spec.Type && (!hasGroup || request.GetGroup() == spec.Group)
}

// newestWithKey also finds the holder of the key, because the store has no successors.
func newestWithKey(tasks []*task, request keyRequest) (newest *task, err error) {
	for _, task := range tasks {
		if !selects(request, task.Spec) {
			continue
		}
		if newest != nil && !sameUniqueKey(newest.Spec, task.Spec) {
			return nil, status.Errorf(codes.FailedPrecondition, "tasks of several types or groups have the unique key %q; name the type and the group", request.GetUniqueKey())
		}
		newest = task
	}
	if newest == nil {
		return nil, status.Errorf(codes.NotFound, "no task in queue %s has the unique key %q", request.GetQueue(), request.GetUniqueKey())
	}
	return newest, nil
}

// inherit gives a follow-up task or a child the group and the tags of its parent, unless it has its own.
func inherit(spec, parent *pb.TaskSpec) {
	spec.Group = cmp.Or(spec.Group, parent.Group)
	if len(spec.Tags) == 0 {
		spec.Tags = parent.Tags
	}
}

func (s *store) show(t *task) *pb.Task {
	shown := proto.Clone(t.Task).(*pb.Task)
	if t.State == pb.TaskState_TASK_STATE_AVAILABLE && t.due > s.advanced {
		shown.State = pb.TaskState_TASK_STATE_SCHEDULED
	}
	return shown
}

func (s *store) Call(method string, request, response proto.Message) error {
	if strings.HasPrefix(method, "WorkflowService/") {
		err := s.callWorkflow(method, request, response)
		if err == nil && s.inline && method == "WorkflowService/SignalTask" {
			return s.runUntilIdle()
		}
		return err
	}
	if strings.HasPrefix(method, "FileService/") {
		return s.callFiles(method, request, response)
	}
	switch request := request.(type) {
	case *pb.WaitTasksRequest:
		return s.waitTasks(request, response.(*pb.WaitTasksResponse))
	case *pb.SearchTasksRequest:
		return s.search(request, response.(*pb.SearchTasksResponse))
	case *pb.EmitRequest:
		s.emit(request, response.(*pb.EmitResponse))
		return nil
	case *pb.CancelTaskRequest:
		return s.cancel(method, request, response)
	case *pb.ListTasksRequest:
		return s.list(request, response.(*pb.ListTasksResponse))
	case *pb.ReportCostRequest: // there are no throttles to correct
		return nil
	case *pb.InvalidateCacheRequest:
		proto.Merge(response, &pb.InvalidateCacheResponse{Found: s.invalidateCache(request)})
		return nil
	}
	if !slices.Contains([]string{"TaskService/GetTask", "TaskService/WaitTask", "TaskService/ListTaskLogLines", "OutputService/StreamOutput"}, method) {
		return bridge.Unsupported(method)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found, err := s.target(method, request)
	if err != nil {
		return err
	}
	shown := s.show(found)
	if get, _ := request.(*pb.GetTaskRequest); !get.GetIncludePayload() {
		shown.Spec.Payload, shown.Checkpoint = nil, nil
	}
	switch request := request.(type) {
	case *pb.GetTaskRequest:
		proto.Merge(response, &pb.GetTaskResponse{Task: shown})
	case *pb.WaitTaskRequest:
		if !found.finished() {
			return status.Errorf(codes.FailedPrecondition, "task %s has not finished; call Queue.RunUntilIdle, after Queue.Advance if the task is delayed", found.TaskId)
		}
		proto.Merge(response, &pb.WaitTaskResponse{Task: shown, Finished: true})
	case *pb.StreamOutputRequest:
		return found.readOutput(request.AfterPosition, shown, response)
	case *pb.ListTaskLogLinesRequest:
		last := uint64(len(found.log))
		proto.Merge(response, &pb.ListTaskLogLinesResponse{Lines: found.log[min(request.AfterPosition, last):], LastPosition: last})
	}
	return nil
}
