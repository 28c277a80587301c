// Package output buffers the writes of task output streams and sends them, as docs/reference/worker-protocol.md specifies.
package output

import (
	"fmt"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
)

const (
	requestBytesMax = 1 << 20 // only a single write may exceed it
	batchesMax      = 10_000
	// Upper bounds for the framing.
	requestOverhead, batchOverhead, writeOverhead = 512, 64, 16
)

// A Sender has one Emit call in flight, with the writes of all runs of a queue. It has a goroutine only while writes are
// pending.
type Sender struct {
	queue string
	emit  func(*pb.EmitRequest, *pb.EmitResponse) error

	mu           sync.Mutex // also guards the streams
	messageLimit int
	ready        []*Stream // in the order of their turns
	running      bool
}

// NewSender creates a Sender. emit retries transient errors, and returns a gRPC status.
func NewSender(queue string, emit func(*pb.EmitRequest, *pb.EmitResponse) error) *Sender {
	return &Sender{queue: queue, emit: emit}
}

// Open creates the stream of a run. The Sender calls convert without a lock, to get the error with which a *WriteError or
// a gRPC status fails the stream.
func (s *Sender) Open(delivery *pb.Delivery, messageLimit int, convert func(error) error) *Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.messageLimit = messageLimit
	return &Stream{sender: s, delivery: delivery, convert: convert, steps: map[string]bool{}}
}

// schedule requires the lock.
func (s *Sender) schedule(stream *Stream) {
	if stream.scheduled || len(stream.pending) == 0 {
		return
	}
	stream.scheduled, s.ready = true, append(s.ready, stream)
	if !s.running {
		s.running = true
		go s.run()
	}
}

func (s *Sender) run() {
	for {
		request, streams := s.nextRequest()
		if len(streams) == 0 {
			return
		}
		response := &pb.EmitResponse{}
		err := s.emit(request, response)
		if limit := rpc.MessageLimit(err); limit > 0 {
			if s.lowerLimit(limit, streams) {
				continue
			}
			err = &WriteError{TooLarge: true, Message: fmt.Sprintf("an item does not fit into a message of %d bytes (the broker's limits.message); emit smaller items", limit)}
		}
		if err == nil && len(response.Results) != len(streams) {
			err = status.Errorf(codes.Internal, "the broker returned %d results for %d output batches", len(response.Results), len(streams))
		}
		for i, stream := range streams {
			if err != nil {
				stream.fail(err)
			} else if failure := errorOf(response.Results[i]); failure != nil {
				stream.fail(failure)
			} else {
				stream.acknowledge(len(request.Batches[i].Writes), response.Results[i].Kept)
			}
		}
	}
}

// nextRequest marks the Sender as idle if there is nothing to send.
func (s *Sender) nextRequest() (request *pb.EmitRequest, streams []*Stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	request = &pb.EmitRequest{Queue: s.queue}
	room := min(requestBytesMax, s.messageLimit) - requestOverhead
	for len(s.ready) > 0 && len(streams) < batchesMax {
		if stream := s.ready[0]; len(stream.pending) > 0 {
			batch := &pb.OutputBatch{TaskId: stream.delivery.TaskId, FencingToken: stream.delivery.FencingToken, Offset: new(stream.offset)}
			room -= batchOverhead
			for i, write := range stream.pending {
				if write.size > room && i+len(streams) > 0 {
					break
				}
				batch.Writes, room = append(batch.Writes, write.message), room-write.size
			}
			if len(batch.Writes) == 0 {
				break
			}
			stream.sent = max(stream.sent, len(batch.Writes))
			request.Batches, streams = append(request.Batches, batch), append(streams, stream)
		}
		s.ready[0], s.ready = nil, s.ready[1:]
	}
	s.running = len(streams) > 0
	return request, streams
}

// lowerLimit handles a request that was too large, and reports whether smaller ones can replace it.
func (s *Sender) lowerLimit(limit int, streams []*Stream) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first := streams[0].pending; len(streams) == 1 && len(first) > 0 && first[0].size+batchOverhead+requestOverhead > limit {
		return false
	}
	s.messageLimit, s.ready = limit, append(streams, s.ready...)
	return true
}

// A WriteError is the broker's rejection of one write.
type WriteError struct {
	TooLarge bool
	Message  string
}

func (e *WriteError) Error() string { return e.Message }

func errorOf(result *pb.OutputBatchResult) error {
	switch result.Failure {
	case pb.OutputBatchResult_FAILURE_UNSPECIFIED:
		return nil
	case pb.OutputBatchResult_FAILURE_STALE_LEASE:
		return status.Error(codes.Aborted, result.Message)
	}
	return &WriteError{TooLarge: result.Failure == pb.OutputBatchResult_FAILURE_TOO_LARGE, Message: result.Message}
}
