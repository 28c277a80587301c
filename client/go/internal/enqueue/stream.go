package enqueue

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
)

// How often calls whose time is up are looked for.
const keepEvery = 100 * time.Millisecond

// ErrStopped is the error of calls that were under way when the stream was stopped, and of later ones.
var ErrStopped = status.Error(codes.Canceled, "the client was closed"+unknown)

// errNewToken ends a stream whose token was replaced: it would keep the rights of the old one.
var errNewToken = errors.New("the token has changed")

// errStale ends a stream whose connection has been silent for too long.
var errStale = errors.New("the connection stopped responding")

// A Stream brings calls to the broker. Any goroutine may use it.
type Stream struct {
	options  rpc.Options
	start    time.Time
	inFlight int // bytes that may be on their way to one partition
	calls    sync.Pool

	mu        sync.Mutex // also for the lanes
	placement placement
	lanes     []*lane       // by their partitions; nil: it has had no call
	stopped   bool          // for good
	room      chan struct{} // closed when bytes have left; nil: nobody waits
	stop      context.CancelFunc
	context   context.Context
	ended     sync.WaitGroup
}

// A lane is the way to the leader of one partition.
type lane struct {
	*Stream
	partition int
	channel   *rpc.Channel // of partition 0 the client's, otherwise its own
	producer  []byte
	frames    *frames
	running   bool          // run does
	keeping   bool          // keep does
	wake      chan struct{} // there may be something to write
}

// NewStream makes one; it connects with the first call.
func NewStream(channel *rpc.Channel, options rpc.Options, inFlightBytes int) *Stream {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Stream{
		options: options, start: time.Now(), inFlight: inFlightBytes, context: ctx, stop: cancel,
		calls: sync.Pool{New: func() any { return &Call{Done: make(chan struct{}, 1)} }},
	}
	s.lanes = []*lane{s.newLane(0, channel)}
	return s
}

func (s *Stream) newLane(partition int, channel *rpc.Channel) *lane {
	producer := make([]byte, 16)
	rand.Read(producer)
	return &lane{
		Stream: s, partition: partition, channel: channel, producer: producer,
		frames: newFrames(s.options, channel.Route, s.start), wake: make(chan struct{}, 1),
	}
}

// laneFor is the lane of a call's tasks, or an error if they are of two partitions.
func (s *Stream) laneFor(call *Call) (*lane, error) {
	if s.stopped {
		return nil, ErrStopped
	}
	partition, err := s.placement.ofCall(call.Specs)
	if err != nil {
		return nil, err
	}
	for len(s.lanes) <= partition {
		s.lanes = append(s.lanes, nil)
	}
	if s.lanes[partition] == nil {
		channel, err := rpc.NewChannel(s.options)
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		s.lanes[partition] = s.newLane(partition, channel)
	}
	return s.lanes[partition], nil
}

func (s *Stream) now() time.Duration { return time.Since(s.start) }

// Enqueue stores tasks, all or none, whose bytes are the field `tasks` of an EnqueueStreamRequest. It waits at most as
// long as the context allows, and the timeout.
func (s *Stream) Enqueue(ctx context.Context, tasks []*pb.TaskSpec, bytes []byte, timeout time.Duration, patience Patience) ([]*pb.EnqueueResult, error) {
	if err := ctx.Err(); err != nil {
		return nil, status.FromContextError(err).Err()
	}
	now := s.now()
	call := s.calls.Get().(*Call)
	*call = Call{Tasks: len(tasks), Specs: tasks, Bytes: bytes, Deadline: now + timeout, Patience: patience, Done: call.Done}
	if deadline, ok := ctx.Deadline(); ok {
		call.Deadline = min(call.Deadline, deadline.Sub(s.start))
	}
	if err := s.add(ctx, call, now); err != nil {
		return nil, err
	}
	select {
	case <-call.Done:
	case <-ctx.Done():
		s.mu.Lock()
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			if !call.ended {
				call.frames.expire(call, s.now())
			}
		} else {
			// The frame may have been sent already; if not, and nobody else is in it, it never will be.
			call.end(nil, status.Error(codes.Canceled, "the context of the call was cancelled"+maybe))
		}
		s.mu.Unlock()
		<-call.Done
	}
	results, err := call.Results, call.Err
	// A frame may still hold a call that failed, and reads what it says of itself.
	if err == nil {
		*call = Call{Done: call.Done}
		s.calls.Put(call)
	} else if status.Code(err) == codes.DeadlineExceeded {
		s.timedOut(call, s.start.Add(now))
	}
	return results, err
}

func (s *Stream) timedOut(call *Call, began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, lane := range s.lanes {
		if lane != nil && lane.frames == call.frames {
			lane.channel.TimedOut(began)
		}
	}
}

// add hands a call over as soon as there is room.
func (s *Stream) add(ctx context.Context, call *Call, now time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		lane, err := s.laneFor(call)
		if err != nil {
			return err
		}
		if lane.frames.bytes == 0 || lane.frames.bytes+len(call.Bytes) <= s.inFlight {
			lane.take(call, now)
			return nil
		}
		if s.room == nil {
			s.room = make(chan struct{})
		}
		room := s.room
		s.mu.Unlock()
		timer := time.NewTimer(call.Deadline - now)
		select {
		case <-room:
		case <-ctx.Done():
			err = status.FromContextError(ctx.Err()).Err()
		case <-timer.C:
			err = status.Error(codes.DeadlineExceeded, "too many bytes are already in flight to the broker; nothing was sent")
		}
		timer.Stop()
		s.mu.Lock()
		if err != nil {
			return err
		}
		now = s.now()
	}
}

func (l *lane) take(call *Call, now time.Duration) {
	l.frames.add(call, now)
	if !l.running {
		l.running = true
		l.ended.Add(1)
		go l.run()
	}
	if !l.keeping {
		l.keeping = true
		l.ended.Add(1)
		go l.keep()
	}
	l.signal()
}

// handOn gives each call to the lane of its partition. No later call comes in between, so none overtakes.
func (l *lane) handOn(told placement, err error, now time.Duration) {
	isNews := told.text != l.placement.text
	l.placement = told
	stays := func(call *Call) bool {
		partition, err := told.ofCall(call.Specs)
		return err == nil && partition == l.partition
	}
	for _, call := range l.frames.onOtherPartition(err, isNews, stays, now) {
		if other, err := l.laneFor(call); err != nil {
			call.end(nil, err)
		} else {
			other.take(call, now)
		}
	}
}

func (l *lane) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Stop fails what is under way, and what comes later.
func (s *Stream) Stop() {
	s.mu.Lock()
	s.stopped = true
	for _, lane := range s.lanes {
		if lane != nil {
			lane.frames.failAll(ErrStopped)
		}
	}
	s.makeRoom()
	s.mu.Unlock()
	s.stop()
	s.ended.Wait()
	for _, lane := range s.lanes[1:] {
		if lane != nil {
			_ = lane.channel.Close() // fails only for a connection that is closed
		}
	}
}

func (s *Stream) makeRoom() {
	if s.room != nil {
		close(s.room)
		s.room = nil
	}
}

// run connects when there is something to send, and again after a pause when the stream breaks.
func (l *lane) run() {
	defer l.ended.Done()
	for {
		select {
		case <-l.context.Done():
			return
		case <-l.wake:
		}
		l.mu.Lock()
		connect := !l.frames.idle() && l.now() >= l.frames.connectAt
		l.mu.Unlock()
		if !connect {
			continue // the keeper calls again
		}
		turn, err := l.channel.Use(l.stream)
		l.mu.Lock()
		if errors.Is(err, errStale) {
			l.frames.onStale()
			l.frames.onTime(l.now())
		} else if !l.stopped && !errors.Is(err, errNewToken) {
			err = rpc.CallError(l.context, err)
			l.channel.Route.Note(turn, err, time.Now())
			now := l.now()
			if told, ok := otherPartition(err); ok {
				l.handOn(told, err, now)
			} else {
				l.frames.onEnd(err, turn, now)
			}
			l.makeRoom()
			if l.channel.Route.InCluster() && l.frames.connectAt > now { // the keeper would come too late
				time.AfterFunc(l.frames.connectAt-now, l.signal)
			}
		}
		l.mu.Unlock()
		l.signal()
	}
}

// keep ends the calls whose time is up, as long as there are any, and wakes who waits for a moment to come.
func (l *lane) keep() {
	defer l.ended.Done()
	ticker := time.NewTicker(keepEvery)
	defer ticker.Stop()
	for {
		select {
		case <-l.context.Done():
			return
		case <-ticker.C:
		}
		l.mu.Lock()
		l.frames.onTime(l.now())
		l.makeRoom()
		if l.frames.idle() {
			l.keeping = false
			l.mu.Unlock()
			return
		}
		l.mu.Unlock()
		l.signal()
	}
}

// stream talks to the broker until the stream ends, and returns why it did.
func (l *lane) stream(conn *grpc.ClientConn, turn rpc.Turn) error {
	ctx, cancel := context.WithCancel(l.context)
	defer cancel()
	shown, err := l.options.Token.Fresh(ctx)
	if err != nil {
		return err
	}
	description := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := conn.NewStream(turn.StreamContext(ctx), description, rpc.Method("TaskService/EnqueueStream"), grpc.ForceCodecV2(codec{}))
	if err != nil {
		return err
	}
	end := make(chan error, 1)
	go func() {
		err := l.read(stream, turn)
		if status.Code(err) == codes.Unavailable && l.channel.Stale(conn) {
			err = errStale // a connection that was lost during a freeze is not a broker failure
		}
		end <- err
		cancel() // the writer may be waiting for room
	}()
	for {
		if l.channel.Stale(conn) {
			cancel()
			<-end
			return errStale
		}
		if current, err := l.options.Token.Current(ctx); err == nil && current == shown {
			if err := l.write(stream); err != nil {
				return <-end // which knows why
			}
		} else if l.allAnswered() {
			cancel()
			<-end
			return errNewToken
		}
		select {
		case err := <-end:
			return err
		case <-l.wake:
		}
	}
}

func (l *lane) allAnswered() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.frames.inFlight) == 0
}

func (l *lane) write(stream grpc.ClientStream) error {
	for {
		l.mu.Lock()
		next := l.frames.next(l.now())
		var message []byte
		if next != nil {
			message = next.encode(l.producer, l.partition)
		}
		l.mu.Unlock()
		if next == nil {
			return nil
		}
		if err := stream.SendMsg(message); err != nil {
			return err
		}
	}
}

func (l *lane) read(stream grpc.ClientStream, turn rpc.Turn) error {
	for {
		response := &pb.EnqueueStreamResponse{}
		if err := stream.RecvMsg(response); err != nil {
			return err
		}
		if codes.Code(response.ErrorCode) == codes.Unavailable {
			l.channel.Route.Note(turn, errorOf(response), time.Now())
			if l.channel.Route.InCluster() {
				// The stream is left for one to the leader. The error is a plain one, for other frames may have been stored.
				return status.Error(codes.Unavailable, response.ErrorMessage)
			}
		}
		l.channel.Route.Reached()
		l.mu.Lock()
		l.frames.onAnswer(response, l.now())
		l.makeRoom()
		if l.frames.hasUnsent() {
			l.signal()
		}
		l.mu.Unlock()
	}
}

// codec sends frames that are encoded already.
type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(message any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(message.([]byte))}, nil
}

func (codec) Unmarshal(data mem.BufferSlice, into any) error {
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	if err := proto.Unmarshal(buffer.ReadOnlyData(), into.(proto.Message)); err != nil {
		return fmt.Errorf("cannot decode the broker's response: %w", err)
	}
	return nil
}
