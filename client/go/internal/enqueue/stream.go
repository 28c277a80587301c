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
	"penstock.internal/penstock/internal/token"
)

// How often calls whose time is up are looked for.
const keepEvery = 100 * time.Millisecond

// ErrStopped is the error of calls that were under way when the stream was stopped, and of later ones.
var ErrStopped = status.Error(codes.Canceled, "the client was closed; the outcome is unknown")

// errNewToken ends a stream whose token was replaced: it would keep the rights of the old one.
var errNewToken = errors.New("there is a new token")

// A Stream brings calls to the broker. Any goroutine may use it.
type Stream struct {
	channel  *rpc.Channel
	token    *token.Source
	start    time.Time
	producer []byte
	inFlight int // bytes that may be on their way
	calls    sync.Pool

	mu      sync.Mutex
	frames  *frames
	running bool          // run does
	keeping bool          // keep does
	stopped bool          // for good
	room    chan struct{} // closed when bytes have left; nil: nobody waits
	wake    chan struct{} // there may be something to write
	stop    context.CancelFunc
	context context.Context
	ended   sync.WaitGroup
}

// NewStream makes one; it connects with the first call.
func NewStream(channel *rpc.Channel, options rpc.Options, inFlightBytes int) *Stream {
	producer := make([]byte, 16)
	rand.Read(producer)
	ctx, cancel := context.WithCancel(context.Background())
	start := time.Now()
	return &Stream{
		channel: channel, token: options.Token, start: start, producer: producer, inFlight: inFlightBytes,
		frames: newFrames(options, channel.Route, start), wake: make(chan struct{}, 1), context: ctx, stop: cancel,
		calls: sync.Pool{New: func() any { return &Call{Done: make(chan struct{}, 1)} }},
	}
}

func (s *Stream) now() time.Duration { return time.Since(s.start) }

// Enqueue stores tasks, all or none, given as the field `tasks` of an EnqueueStreamRequest. It waits at most as long as
// the context allows, and the timeout.
func (s *Stream) Enqueue(ctx context.Context, tasks int, bytes []byte, timeout time.Duration) ([]*pb.EnqueueResult, error) {
	if err := ctx.Err(); err != nil {
		return nil, status.FromContextError(err).Err()
	}
	now := s.now()
	call := s.calls.Get().(*Call)
	*call = Call{Tasks: tasks, Bytes: bytes, Deadline: now + timeout, Done: call.Done}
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
			s.frames.expire(call, s.now())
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
	}
	return results, err
}

// add hands a call over as soon as there is room.
func (s *Stream) add(ctx context.Context, call *Call, now time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.stopped && s.frames.bytes > 0 && s.frames.bytes+len(call.Bytes) > s.inFlight {
		if s.room == nil {
			s.room = make(chan struct{})
		}
		room := s.room
		s.mu.Unlock()
		timer := time.NewTimer(call.Deadline - now)
		var err error
		select {
		case <-room:
		case <-ctx.Done():
			err = status.FromContextError(ctx.Err()).Err()
		case <-timer.C:
			err = status.Error(codes.DeadlineExceeded, "too much is on its way to the broker already; nothing was sent")
		}
		timer.Stop()
		s.mu.Lock()
		if err != nil {
			return err
		}
		now = s.now()
	}
	if s.stopped {
		return ErrStopped
	}
	s.frames.add(call, now)
	if !s.running {
		s.running = true
		s.ended.Add(1)
		go s.run()
	}
	if !s.keeping {
		s.keeping = true
		s.ended.Add(1)
		go s.keep()
	}
	s.signal()
	return nil
}

func (s *Stream) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Stop fails what is under way, and what comes later.
func (s *Stream) Stop() {
	s.mu.Lock()
	s.stopped = true
	s.frames.failAll(ErrStopped)
	s.makeRoom()
	s.mu.Unlock()
	s.stop()
	s.ended.Wait()
}

func (s *Stream) makeRoom() {
	if s.room != nil {
		close(s.room)
		s.room = nil
	}
}

// run connects when there is something to send, and again after a pause when the stream breaks.
func (s *Stream) run() {
	defer s.ended.Done()
	for {
		select {
		case <-s.context.Done():
			return
		case <-s.wake:
		}
		s.mu.Lock()
		connect := !s.frames.idle() && s.now() >= s.frames.connectAt
		s.mu.Unlock()
		if !connect {
			continue // the keeper calls again
		}
		conn, turn, err := s.channel.Way()
		if err == nil {
			err = s.stream(conn, turn)
		}
		s.mu.Lock()
		if !s.stopped && !errors.Is(err, errNewToken) {
			err = rpc.CallError(s.context, err)
			s.channel.Route.Note(turn, err, time.Now())
			now := s.now()
			s.frames.onEnd(err, turn, now)
			s.makeRoom()
			if s.channel.Route.InCluster() && s.frames.connectAt > now { // the keeper would come too late
				time.AfterFunc(s.frames.connectAt-now, s.signal)
			}
		}
		s.mu.Unlock()
		s.signal()
	}
}

// keep ends the calls whose time is up, as long as there are any, and wakes who waits for a moment to come.
func (s *Stream) keep() {
	defer s.ended.Done()
	ticker := time.NewTicker(keepEvery)
	defer ticker.Stop()
	for {
		select {
		case <-s.context.Done():
			return
		case <-ticker.C:
		}
		s.mu.Lock()
		s.frames.onTime(s.now())
		s.makeRoom()
		if s.frames.idle() {
			s.keeping = false
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		s.signal()
	}
}

// stream talks to the broker until the stream ends, and returns why it did.
func (s *Stream) stream(conn *grpc.ClientConn, turn rpc.Turn) error {
	ctx, cancel := context.WithCancel(s.context)
	defer cancel()
	shown := s.token.Fresh()
	description := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := conn.NewStream(ctx, description, rpc.Method("TaskService/EnqueueStream"), grpc.ForceCodecV2(codec{}))
	if err != nil {
		return err
	}
	end := make(chan error, 1)
	go func() {
		end <- s.read(stream, turn)
		cancel() // the writer may be waiting for room
	}()
	for {
		if s.token.Current() == shown {
			if err := s.write(stream); err != nil {
				return <-end // which knows why
			}
		} else if s.allAnswered() {
			cancel()
			<-end
			return errNewToken
		}
		select {
		case err := <-end:
			return err
		case <-s.wake:
		}
	}
}

func (s *Stream) allAnswered() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.frames.inFlight) == 0
}

func (s *Stream) write(stream grpc.ClientStream) error {
	for {
		s.mu.Lock()
		next := s.frames.next(s.now())
		var message []byte
		if next != nil {
			message = next.encode(s.producer)
		}
		s.mu.Unlock()
		if next == nil {
			return nil
		}
		if err := stream.SendMsg(message); err != nil {
			return err
		}
	}
}

func (s *Stream) read(stream grpc.ClientStream, turn rpc.Turn) error {
	for {
		response := &pb.EnqueueStreamResponse{}
		if err := stream.RecvMsg(response); err != nil {
			return err
		}
		if codes.Code(response.ErrorCode) == codes.Unavailable {
			s.channel.Route.Note(turn, errorOf(response), time.Now())
			if s.channel.Route.InCluster() {
				// The stream is left for one to the leader. The error is a plain one, for other frames may have been stored.
				return status.Error(codes.Unavailable, response.ErrorMessage)
			}
		}
		s.mu.Lock()
		s.frames.onAnswer(response, s.now())
		s.makeRoom()
		s.mu.Unlock()
		s.signal()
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
		return fmt.Errorf("the broker's answer cannot be read: %w", err)
	}
	return nil
}
