package penstocktest

import (
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

// EnqueueRows stores all rows or none, and makes each uid a second ID of its task.
func (s *store) EnqueueRows(specs []*pb.TaskSpec, uids []string) error {
	s.mu.Lock()
	results, err := s.add(specs)
	for i, result := range results {
		s.byID[uidKey(uids[i])] = s.byID[result.TaskId]
	}
	s.mu.Unlock()
	if err == nil && s.inline {
		return s.runUntilIdle()
	}
	return err
}

// uidKey is the same for each spelling of a UUID.
func uidKey(uid string) string { return strings.ToLower(strings.ReplaceAll(uid, "-", "")) }

func (s *store) waitTasks(request *pb.WaitTasksRequest, response *pb.WaitTasksResponse) error {
	for i, id := range request.TaskIds {
		one := &pb.WaitTaskResponse{}
		err := s.Call("TaskService/WaitTask", &pb.WaitTaskRequest{TaskId: id}, one)
		if status.Code(err) == codes.FailedPrecondition { // it would wait forever
			return err
		}
		problem := status.Convert(err)
		proto.Merge(response, &pb.WaitTasksResponse{Entries: []*pb.WaitTasksResponse_Entry{
			{Index: uint32(i), Task: one.Task, ErrorCode: int32(problem.Code()), ErrorMessage: problem.Message()},
		}})
	}
	return nil
}
