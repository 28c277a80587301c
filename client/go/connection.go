package penstock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
	"penstock.internal/penstock/internal/session"
	"penstock.internal/penstock/internal/token"
)

// How long a worker waits for a welcome. A connection that lives says nothing of who is behind it.
const welcomeTime = 30 * time.Second

// The longest backoff of a worker that has tasks or drains: its session lasts only for a grace period.
const pauseWithTasks = 500 * time.Millisecond

// keep does what is due by time, also while there is no connection.
func (w *Worker) keep(closing context.Context) {
	defer w.parts.Done()
	for {
		select {
		case <-closing.Done():
			return
		case <-w.keeper.C:
		}
		w.mu.Lock()
		now := w.now()
		w.cancel(w.core.OnTime(now))
		w.checkStuck()
		w.begin(now)
		w.notify()
		if w.core.WantsFrame(now) {
			w.signal()
		}
		w.wakesAt = min(w.core.NextDeadline(), now+time.Minute)
		w.keeper.Reset(max(w.wakesAt-now, time.Millisecond))
		w.mu.Unlock()
	}
}

// connect keeps the worker connected until it closes, or the broker rejects it before its first session.
func (w *Worker) connect(closing context.Context) {
	defer w.parts.Done()
	log := w.options.Logger
	told := map[string]string{} // by address: a reason is logged once, not at every attempt
	sessionID, shortSessions, everWelcomed := "", 0, false
	for failures := 1; closing.Err() == nil; failures++ {
		turn, began := w.route.Turn(), time.Now()
		welcomed, err := w.session(closing, turn, &sessionID)
		everWelcomed = everWelcomed || welcomed
		rejected := !welcomed && isRejection(err)
		w.route.Note(turn, err, time.Now())
		w.mu.Lock()
		w.connected = false
		w.core.OnDisconnected()
		if status.Code(err) == codes.NotFound && sessionID != "" {
			// The session has ended: what we hold was given to others. A new one begins with the next hello.
			sessionID = ""
			cancels := w.core.OnSessionLost()
			w.cancel(cancels)
			if !w.leaving {
				log.Warn("penstock: session expired; starting a new one", "broker", turn.Address, "running", len(cancels))
			}
		}
		if rejected && !everWelcomed {
			w.refused = fmt.Errorf("penstock: the broker at %s rejected this worker: %w", turn.Address, fromStatus(err))
			if token.IsFailure(err) {
				w.refused = fromStatus(err)
			}
			log.Error(w.refused.Error(), "broker", turn.Address) // nobody may be waiting for a worker in the background
		}
		w.inSession = sessionID != ""
		w.notify()
		if !w.stopping && (w.refused != nil || w.asked && w.core.Idle()) {
			go w.Stop()
		}
		over, urgent := w.refused != nil || w.leaving && !w.inSession, !w.core.Idle() || w.core.Draining()
		w.mu.Unlock()
		if over {
			return
		}
		if welcomed {
			shortSessions = rpc.FailuresAfter(shortSessions+1, time.Since(began))
			failures = shortSessions
			clear(told)
		}
		level, message := slog.LevelWarn, "penstock: disconnected from the broker; reconnecting"
		if token.IsFailure(err) {
			level, message = slog.LevelError, "penstock: the worker has no token; retrying"
		} else if rejected {
			level, message = slog.LevelError, "penstock: the broker rejected this worker; retrying"
		} else if rpc.IsTokenExpiry(err) {
			level = slog.LevelDebug
		}
		if why := w.connection.Cause(status.Convert(err).Message()); err != nil && message+why != told[turn.Address] && closing.Err() == nil {
			told[turn.Address] = message + why
			log.Log(closing, level, message, "broker", turn.Address, "reason", why)
		}
		again, interrupt := w.connection, closing
		if urgent {
			again.PauseMax = pauseWithTasks
		} else if sessionID != "" {
			interrupt = w.drain // a long backoff must not delay the goodbye
		}
		delay := again.Pause(failures)
		if rejected {
			// Each broker has its own access file, so try the next one, but without the short pauses of a failover.
			w.route.Note(turn, status.Error(codes.Unavailable, err.Error()), time.Now())
		} else {
			delay = w.route.Pause(delay, time.Now())
		}
		pause(interrupt, delay)
	}
}

// isRejection reports whether the configuration of the worker or the broker has to change before a hello can succeed.
func isRejection(err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented:
		return true
	}
	return rpc.IsOutdated(err)
}

// session talks to the broker over one stream until that ends, and says whether the broker let us in.
func (w *Worker) session(closing context.Context, turn rpc.Turn, sessionID *string) (welcomed bool, err error) {
	ctx, cancel := context.WithCancelCause(closing)
	defer cancel(nil)
	// A connection for each attempt: no pause of gRPC's is added to ours.
	options := w.connection
	options.ConnectTimeout = w.route.ConnectTimeout()
	conn, err := rpc.Dial(options, turn.Address, w.route.InCluster())
	if err != nil {
		return false, status.Error(codes.Unavailable, err.Error())
	}
	defer func() { _ = conn.Close() }()
	if _, err := w.connection.Token.Fresh(ctx); err != nil {
		return false, err
	}
	stream, err := conn.NewStream(turn.StreamContext(ctx), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, rpc.Method("WorkerService/Work"))
	if err != nil {
		return false, rpc.CallError(closing, err)
	}
	w.mu.Lock()
	hello := w.hello(*sessionID)
	w.inSession = true
	w.mu.Unlock()
	if err := stream.SendMsg(&pb.WorkRequest{Hello: hello}); err != nil {
		return false, rpc.CallError(closing, stream.RecvMsg(&pb.WorkResponse{}))
	}
	silence := time.AfterFunc(welcomeTime, func() { cancel(status.Error(codes.Unavailable, "the broker is not responding")) })
	defer silence.Stop()
	response := &pb.WorkResponse{}
	if err := stream.RecvMsg(response); err != nil {
		if cause := context.Cause(ctx); cause != nil && closing.Err() == nil {
			return false, cause
		}
		return false, rpc.CallError(closing, err)
	}
	silence.Stop()
	w.route.Reached()
	*sessionID = response.Welcome.GetSessionId()
	w.take(response)
	end := make(chan error, 1)
	go func() {
		for {
			response := &pb.WorkResponse{}
			if err := stream.RecvMsg(response); err != nil {
				end <- err
				return
			}
			w.take(response)
		}
	}()
	saidGoodbye, err := w.write(stream, end)
	if saidGoodbye && errors.Is(err, io.EOF) {
		*sessionID = ""
	}
	return true, rpc.CallError(closing, err)
}

// write tells the broker what there is to tell, until the stream ends, and returns why it did.
func (w *Worker) write(stream grpc.ClientStream, end <-chan error) (saidGoodbye bool, err error) {
	for {
		w.mu.Lock()
		var request *pb.WorkRequest
		if now := w.now(); w.core.WantsFrame(now) {
			request = w.core.Frame(now)
			w.advanceKeeper(now)
		} else if w.leaving && !saidGoodbye {
			saidGoodbye = true
			request = &pb.WorkRequest{Goodbye: true}
		}
		w.mu.Unlock()
		if request == nil {
			select {
			case err := <-end:
				return saidGoodbye, err
			case <-w.wake:
			}
			continue
		}
		if err := stream.SendMsg(request); err != nil {
			return saidGoodbye, <-end // which knows why
		}
	}
}

func (w *Worker) hello(sessionID string) *pb.Hello {
	host, _ := os.Hostname() // for operators; none is none
	hello := &pb.Hello{
		WorkerName: shorten(w.options.Name), Queues: w.options.Queues, Concurrency: int32(w.options.Concurrency),
		Lease: durationpb.New(w.options.Lease), Host: shorten(host), Pid: int32(os.Getpid()),
		Version: shorten(orDefault(w.options.Version, "penstock-go "+Version)), LateAcknowledgements: true, Labels: w.options.Labels,
		DurableSteps: true, DeclaredSchedules: &pb.DeclaredSchedules{}, Release: w.options.Release, Retiring: w.options.Retiring,
	}
	for _, schedule := range w.periodic {
		hello.DeclaredSchedules.Names = append(hello.DeclaredSchedules.Names, schedule.Name)
	}
	for _, name := range w.types() {
		hello.Types = append(hello.Types, &pb.HandledType{
			Type: name, MaxConcurrency: int32(w.handlers[name].options.MaxConcurrency), DeadHook: w.options.Hooks.OnDead != nil,
		})
	}
	if sessionID != "" {
		hello.SessionId, hello.HeldTasks = sessionID, w.core.Held()
	}
	return hello
}

// shorten makes a text one that a hello may have.
func shorten(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), 256)], "?")
}

// take does what the broker says.
func (w *Worker) take(response *pb.WorkResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	var cancels []session.Cancel
	if welcome := response.Welcome; welcome != nil {
		cancels = w.core.OnWelcome(welcome, now)
		w.connected = true
		w.welcomes++
		w.options.Logger.Info("penstock: connected", "broker", w.route.Turn().Address, "queues", w.options.Queues, "resumed", welcome.Resumed, "lost", len(cancels))
	}
	for _, delivery := range response.Deliveries {
		_, cancels = w.core.OnDelivery(delivery, now, cancels)
	}
	for _, dead := range response.DeadTasks {
		w.onDeadTask(dead)
	}
	for _, refusal := range response.Refusals {
		if refusal.Reason == pb.Refusal_REASON_INVALID && !w.core.RefusesCompletion(refusal) {
			w.options.Logger.Error("penstock: the broker rejected a report", "task", refusal.TaskId, "problem", refusal.Message)
		}
		cancels = w.core.OnRefusal(refusal, cancels)
	}
	if response.AcknowledgedFrame != 0 {
		w.core.OnAcknowledged(response.AcknowledgedFrame)
	}
	for _, id := range response.CancelledTaskIds {
		cancels = w.core.OnCancelled(id, cancels)
	}
	if response.Drain && !w.asked {
		w.asked = true
		w.options.Logger.Info("penstock: drain requested", "running", w.core.Running())
		w.core.Drain()
	}
	w.cancel(cancels)
	w.begin(now)
	w.after(now)
	if w.asked && w.core.Idle() && !w.stopping {
		go w.Stop()
	}
}
