package spool

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"penstock.internal/penstock/internal/pb"
)

// A listing is reused for one write per this many files, which keeps the cost of a write constant.
const filesPerReuse = 100

// A backlog summarizes the last listing and this client's writes since then.
type backlog struct {
	newest file // zero if nothing is pending
	bytes  int64
	reuses int // writes until the next listing
}

// Enqueue returns the broker's response, or nil if it spooled the tasks. It may modify the tasks.
func (s *Spool) Enqueue(ctx context.Context, tasks []*pb.TaskSpec) (*pb.EnqueueManyResponse, error) {
	if err := ctx.Err(); err != nil {
		return nil, status.FromContextError(err).Err()
	}
	start, id := time.Now(), make([]byte, 16)
	rand.Read(id)
	request := &pb.EnqueueManyRequest{RequestId: hex.EncodeToString(id), Tasks: tasks, Spool: &pb.SpoolContext{}}
	if err := s.awaitHandover(ctx); err != nil {
		return nil, err
	}
	pending, err := s.hasPending()
	if err != nil {
		return nil, err
	}
	if !pending {
		if response, err := s.send(ctx, request, s.options.Timeout-time.Since(start)); !isUnreachable(err) {
			return response, err
		}
	}
	for _, task := range tasks {
		if delay := task.GetDelay().AsDuration(); delay > 0 {
			task.Start = &pb.TaskSpec_RunTime{RunTime: timestamppb.New(start.Add(delay))}
		}
	}
	request.Spool, request.SpooledFor = nil, s.options.Endpoint
	return nil, s.write(request)
}

func (s *Spool) send(ctx context.Context, request *pb.EnqueueManyRequest, timeout time.Duration) (*pb.EnqueueManyResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := s.options.Send(ctx, request)
	if err == nil {
		s.recordInstallation(response.Installation)
	}
	return response, err
}

func isUnreachable(err error) bool {
	return status.Code(err) == codes.Unavailable || status.Code(err) == codes.DeadlineExceeded
}

func (s *Spool) hasPending() (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newestRemainsLocked() {
		return true, nil
	}
	err := s.listLocked()
	return s.backlog.newest.name != "", err
}

func (s *Spool) newestRemainsLocked() bool {
	return s.backlog.newest.name != "" && !isMissing(s.path(s.backlog.newest.name))
}

func (s *Spool) listLocked() error {
	files, err := list(s.options.Dir)
	s.backlog = backlog{bytes: totalBytes(files), reuses: len(files) / filesPerReuse}
	if len(files) > 0 {
		s.backlog.newest = files[len(files)-1]
	}
	return diskStatus(err)
}

func (s *Spool) write(request *pb.EnqueueManyRequest) error {
	content, err := encode(request)
	if err != nil {
		return err
	}
	size := int64(len(content))
	s.mu.Lock()
	defer s.mu.Unlock()
	fits := func() bool { return s.backlog.bytes+roundUp(size) <= s.options.MaxBytes }
	if s.backlog.reuses == 0 || !fits() || !s.newestRemainsLocked() {
		if err := s.listLocked(); err != nil {
			return err
		}
	}
	if !fits() {
		return status.Errorf(codes.ResourceExhausted, "the spool %s is full: %d of %d bytes are in use, and the task needs %d; restore the broker or raise SpoolMaxBytes",
			s.options.Dir, s.backlog.bytes, s.options.MaxBytes, roundUp(size))
	}
	added := newFile(max(uint64(time.Now().UnixMicro()), s.backlog.newest.sequence+1), request.RequestId, size)
	if err := writeAtomically(s.path(temporaryDir, added.name), s.path(added.name), content); err != nil {
		return diskStatus(err)
	}
	s.written.Store(&added.name)
	s.backlog = backlog{added, s.backlog.bytes + roundUp(size), max(s.backlog.reuses-1, 0)}
	return nil
}
