package penstocktest

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/pb"
)

const defaultPageSize = 100

// search is list for all queues.
func (s *store) search(request *pb.SearchTasksRequest, response *pb.SearchTasksResponse) error {
	page := &pb.ListTasksResponse{}
	err := s.list(&pb.ListTasksRequest{Filter: request.Filter, PageSize: request.PageSize, PageToken: request.PageToken}, page)
	response.Tasks, response.NextPageToken = page.Tasks, page.NextPageToken
	return err
}

// list returns a queue's tasks in the order of their enqueue, or those of all queues in reverse. A page token is the ID of the
// page's first task.
func (s *store) list(request *pb.ListTasksRequest, response *pb.ListTasksResponse) error {
	f := request.Filter
	if !proto.Equal(f, &pb.TaskFilter{Queue: f.Queue, States: f.States, Type: f.Type, Tag: f.Tag, Key: f.Key, Group: f.Group, UniqueKey: f.UniqueKey}) {
		return bridge.Unsupported("filters other than Queue, States, Type, Tag, Key, Group and UniqueKey")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	tasks := slices.Clone(s.tasks)
	if f.Queue == "" {
		slices.Reverse(tasks)
	}
	for _, t := range tasks[max(slices.Index(tasks, s.byID[request.PageToken]), 0):] {
		shown := s.show(t)
		if !matchesFilter(shown, f) {
			continue
		}
		if len(response.Tasks) == int(cmp.Or(request.PageSize, defaultPageSize)) {
			response.NextPageToken = t.TaskId
			break
		}
		for _, attempt := range shown.Attempts {
			shown.LastError = cmp.Or(attempt.Error, shown.LastError)
		}
		shown.Spec.Payload, shown.Checkpoint, shown.Result, shown.Attempts, shown.Files = nil, nil, nil, nil, nil
		response.Tasks = append(response.Tasks, shown)
	}
	return nil
}

func matchesFilter(t *pb.Task, f *pb.TaskFilter) bool {
	is := func(value, wanted string) bool { return wanted == "" || value == wanted }
	spec := t.Spec
	return is(spec.Queue, f.Queue) && is(spec.Type, f.Type) && is(spec.Key, f.Key) && is(spec.Group, f.Group) &&
		is(spec.UniqueKey.GetKey(), f.UniqueKey) && (f.Tag == "" || slices.Contains(spec.Tags, f.Tag)) &&
		(len(f.States) == 0 || slices.Contains(f.States, t.State))
}
