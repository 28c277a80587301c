package output

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

const bufferBytes = 256 << 10

// A Stream holds the unacknowledged writes of one run. It is safe for concurrent use, and only AwaitRoom and Flush block.
type Stream struct {
	sender   *Sender
	delivery *pb.Delivery
	convert  func(error) error

	pending   []write
	bytes     int    // of pending
	sent      int    // this many pending writes may have reached the broker
	offset    uint64 // of pending[0]
	scheduled bool   // waiting for its turn, or in flight
	changed   chan struct{}

	point  *pb.ReplayPoint // of the last item without a step
	kept   *pb.ReplayPoint
	unkept bool
	steps  map[string]bool // that have items since their last restart

	closed    error
	failure   error
	ignorable bool // the handler may continue after the failure
	seen      bool // the handler has received the failure
}

type write struct {
	message *pb.OutputWrite
	size    int
}

// IsAfter compares two points. nil precedes all others.
func IsAfter(a, b *pb.ReplayPoint) bool {
	return cmp.Or(cmp.Compare(a.GetAfterSequence(), b.GetAfterSequence()), cmp.Compare(a.GetOrdinal(), b.GetOrdinal())) > 0
}

// AwaitRoom waits until the buffer can take an item, or the stream has failed.
func (s *Stream) AwaitRoom(ctx context.Context) error {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	return s.await(ctx, func() bool { return s.bytes < bufferBytes })
}

// Append adds an item. An item without a step follows the step outcome with the given sequence.
func (s *Stream) Append(json, step string, afterSequence uint64) error {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	if err := s.check(); err != nil {
		return err
	}
	item := &pb.OutputWrite{Write: &pb.OutputWrite_Json{Json: json}, Step: step}
	if step != "" {
		s.steps[step] = true
	} else {
		item.Point = &pb.ReplayPoint{AfterSequence: s.point.GetAfterSequence(), Ordinal: s.point.GetOrdinal() + 1}
		if afterSequence > item.Point.AfterSequence {
			item.Point.AfterSequence, item.Point.Ordinal = afterSequence, 1
		}
		if s.point = item.Point; !IsAfter(s.point, s.kept) {
			return nil
		}
		s.unkept = true
	}
	s.add(item)
	return nil
}

// Checkpoint adds a checkpoint and its follow-up tasks. It replaces an unsent one that no item follows, which bounds the buffer.
func (s *Stream) Checkpoint(data []byte, followUps []*pb.TaskSpec) error {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	if err := s.check(); err != nil {
		return err
	}
	if last := len(s.pending) - 1; last >= s.sent && s.pending[last].message.GetCheckpoint() != nil {
		s.bytes, s.pending = s.bytes-s.pending[last].size, s.pending[:last]
	}
	s.add(&pb.OutputWrite{Write: &pb.OutputWrite_Checkpoint{Checkpoint: append([]byte{}, data...)}, FollowUps: followUps})
	return nil
}

// Keep makes the items so far that have no step valid for later runs.
func (s *Stream) Keep() {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	if s.unkept && s.failure == nil {
		s.unkept = false
		s.add(&pb.OutputWrite{Write: &pb.OutputWrite_Keep{Keep: true}})
	}
}

// RestartStep makes the items obsolete that a step has emitted in this run.
func (s *Stream) RestartStep(step string) {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	if s.steps[step] && s.failure == nil {
		delete(s.steps, step)
		s.add(&pb.OutputWrite{Write: &pb.OutputWrite_RestartStep{RestartStep: step}})
	}
}

// Flush waits for the writes so far. It returns their failure, unless the handler has seen it and may ignore it.
func (s *Stream) Flush(ctx context.Context) error {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	end := s.offset + uint64(len(s.pending))
	if err := s.await(ctx, func() bool { return s.offset >= end }); err != nil || s.seen && s.ignorable {
		return err
	}
	return s.failure
}

// Close makes later items and checkpoints fail with an error. Pending writes are still sent.
func (s *Stream) Close(err error) {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	s.closed = err
}

// Abort fails the stream of a run that no longer has its lease, and returns the number of unacknowledged items.
func (s *Stream) Abort(err error) (items int) {
	for _, dropped := range s.setFailure(err, false) {
		if dropped.message.GetJson() != "" {
			items++
		}
	}
	return items
}

func (s *Stream) fail(cause error) {
	_, ignorable := cause.(*WriteError)
	s.setFailure(s.convert(cause), ignorable)
}

func (s *Stream) setFailure(err error, ignorable bool) (dropped []write) {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	if s.failure == nil {
		dropped = s.pending
		s.failure, s.ignorable, s.pending = err, ignorable, nil
		s.notify()
	}
	return dropped
}

func (s *Stream) acknowledge(count int, kept *pb.ReplayPoint) {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	if s.failure != nil {
		return
	}
	for _, write := range s.pending[:count] {
		s.bytes -= write.size
	}
	clear(s.pending[:count])
	s.pending, s.sent, s.offset = s.pending[count:], s.sent-count, s.offset+uint64(count)
	s.kept, s.scheduled = kept, false
	s.sender.schedule(s)
	s.notify()
}

// The remaining methods require the lock.

func (s *Stream) check() error {
	if s.closed != nil {
		return s.closed
	}
	s.seen = s.failure != nil
	return s.failure
}

func (s *Stream) add(message *pb.OutputWrite) {
	size := proto.Size(message) + writeOverhead
	s.pending, s.bytes = append(s.pending, write{message, size}), s.bytes+size
	s.sender.schedule(s)
}

// await returns an error only if the context ends. It releases the lock meanwhile.
func (s *Stream) await(ctx context.Context, done func() bool) (err error) {
	for err == nil && s.failure == nil && !done() {
		if s.changed == nil {
			s.changed = make(chan struct{})
		}
		changed := s.changed
		s.sender.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		s.sender.mu.Lock()
	}
	return err
}

func (s *Stream) notify() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}
