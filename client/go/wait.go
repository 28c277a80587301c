package penstock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/enqueue"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
	"penstock.internal/penstock/internal/shape"
)

const (
	// One call lasts at most this long; then it is made again.
	waitPiece = 10 * time.Minute
	// Half of what a broker takes on a connection, so that there is room for all other calls.
	waitsPerConnection = 500
	// Of a UUID without hyphens. A task ID is shorter.
	uidLengthMin = 32
)

// waits spreads long calls over connections: waits, watches, subscriptions and output streams.
type waits struct {
	options     rpc.Options
	mu          sync.Mutex
	connections []*waitConnection
	closed      bool
}

type waitConnection struct {
	channel *rpc.Channel
	waits   int
}

func (w *waits) take() (*waitConnection, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, connection := range w.connections {
		if connection.waits < waitsPerConnection {
			connection.waits++
			return connection, nil
		}
	}
	if w.closed {
		return nil, enqueue.ErrStopped
	}
	channel, err := rpc.NewChannel(w.options)
	if err != nil {
		return nil, err
	}
	w.connections = append(w.connections, &waitConnection{channel, 1})
	return w.connections[len(w.connections)-1], nil
}

func (w *waits) give(connection *waitConnection) {
	w.mu.Lock()
	defer w.mu.Unlock()
	connection.waits--
}

// close ends all connections, the client's first one too.
func (w *waits) close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	var errs []error
	for _, connection := range w.connections {
		errs = append(errs, connection.channel.Close())
	}
	return errors.Join(errs...)
}

// Wait returns the task once it is finished, however it ended, with its result. It waits as long as the context allows,
// also over restarts of the broker. Thousands of goroutines may wait.
func (c *Client) Wait(ctx context.Context, id string) (*TaskInfo, error) {
	return c.wait(ctx, id, false)
}

func isFailed(attempt *pb.Attempt) bool {
	return attempt.Outcome == pb.AttemptOutcome_ATTEMPT_OUTCOME_FAILED
}

// wait with untilFailure also returns an unfinished task that has a failed attempt.
func (c *Client) wait(ctx context.Context, id string, untilFailure bool) (*TaskInfo, error) {
	return c.waitFor(ctx, &pb.WaitTaskRequest{TaskId: id, Timeout: durationpb.New(waitPiece), UntilFailure: untilFailure})
}

// waitFor continues by ID after the first response, so that retries stay on the same task.
func (c *Client) waitFor(ctx context.Context, request *pb.WaitTaskRequest) (*TaskInfo, error) {
	if c.backend != nil {
		return c.waitOffline(ctx, request)
	}
	for {
		response := &pb.WaitTaskResponse{}
		subject := func() string {
			if len(request.TaskId) >= uidLengthMin {
				return "task " + request.TaskId + " (if Get does not find it, the relay has not enqueued its outbox row; check that its transaction has committed and that penstock-relay is running)"
			}
			if request.TaskId == "" {
				return "task by unique key"
			}
			return "task " + request.TaskId + " (see `penstock explain " + request.TaskId + "`)"
		}
		if err := c.longCall(ctx, "TaskService/WaitTask", request, response, subject); err != nil {
			return nil, err
		}
		if response.Finished || request.UntilFailure && slices.ContainsFunc(response.Task.GetAttempts(), isFailed) {
			return taskInfo(response.Task), nil
		}
		request = &pb.WaitTaskRequest{TaskId: response.Task.GetTaskId(), Timeout: durationpb.New(waitPiece), UntilFailure: request.UntilFailure}
	}
}

// longCall makes a call that lasts at most waitPiece, and retries it until the context ends. subject names what it waits for.
func (c *Client) longCall(ctx context.Context, method string, request, response proto.Message, subject func() string) error {
	if c.backend != nil {
		return c.invoke(ctx, method, request, response, false)
	}
	connection, err := c.waits.take()
	if err != nil {
		return c.errorOf(err)
	}
	defer c.waits.give(connection)
	ctx, cancel := c.scope(ctx)
	defer cancel()
	var last error
	var search rpc.Search
	route := connection.channel.Route
	for failures := 0; ; {
		piece, cancel := context.WithTimeout(ctx, waitPiece+2*time.Second)
		turn, err := connection.channel.Invoke(piece, method, request, response)
		cancel()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			text := "timed out waiting for " + subject()
			if last != nil {
				text += ": " + status.Convert(rpc.Explain(c.options, last, nil)).Message()
			}
			return c.errorOf(status.Error(status.FromContextError(ctx.Err()).Code(), text))
		}
		// The broker restarts, the way to it is broken, or it says when to come back.
		asked, refused := rpc.RetryAfter(err)
		code := status.Code(err)
		if !refused && code != codes.Unavailable && code != codes.DeadlineExceeded || c.options.FailFast && (code != codes.Unavailable || search.TriedAll(route, turn)) {
			return c.errorOf(rpc.Explain(c.options, err, nil))
		}
		last = err
		failures++
		usual := c.options.Pause(failures)
		if !refused {
			usual = route.Pause(usual, time.Now())
		}
		pause(ctx, asked+usual)
	}
}

func pause(ctx context.Context, time_ time.Duration) {
	timer := time.NewTimer(time_)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}

// Result waits for a task and returns what its handler returned. An EndedError says that it is dead or cancelled.
//
//	report, err := penstock.Result[Report](ctx, client, id)
func Result[T any](ctx context.Context, client *Client, id string) (T, error) {
	return awaitedResult[T](client.Wait(ctx, id))
}

func awaitedResult[T any](task *TaskInfo, err error) (T, error) {
	if err != nil {
		var none T
		return none, err
	}
	return ResultOf[T](task)
}

// ResultOf is Result for a task that Get, Watch or Wait has told. ErrDenied: its result is withheld. ErrState: it is not
// finished.
func ResultOf[T any](task *TaskInfo) (T, error) {
	var none T
	switch {
	case task.Withheld:
		return none, fromStatus(status.Errorf(codes.PermissionDenied, "the result of task %s requires the read-payloads permission for its queue", task.ID))
	case !task.State.Finished():
		return none, fromStatus(status.Errorf(codes.FailedPrecondition, "task %s has no result yet: it is %s", task.ID, task.State))
	case task.State != Completed:
		return none, &EndedError{task}
	case needsUnavailable(task.ResultContentType, &none):
		message := fmt.Sprintf("task %s completed, but its result is unavailable; see the task's log", task.ID)
		return none, &Error{Message: message, code: codes.DataLoss, kind: ErrResultUnavailable}
	}
	result, err := decode[T](Payload{task.Result, task.ResultContentType})
	if err != nil {
		return none, fmt.Errorf("penstock: the result of task %s %w", task.ID, err)
	}
	return result, nil
}

// Watch tells the task as it is and after every change, until it is finished or the loop ends. An error is the last that
// is told. When the broker was away, the task is told as it is then.
//
//	for task, err := range client.Watch(ctx, id) {
func (c *Client) Watch(ctx context.Context, id string) iter.Seq2[*TaskInfo, error] {
	return func(yield func(*TaskInfo, error) bool) {
		if c.backend != nil {
			c.watchOffline(ctx, id, yield)
			return
		}
		for response, err := range repeat[pb.WatchTaskResponse](ctx, c, "TaskService/WatchTask", &pb.WatchTaskRequest{TaskId: id}) {
			if err != nil {
				yield(nil, err)
				return
			}
			if task := taskInfo(response.message.Task); !yield(task, nil) || task.State.Finished() {
				return
			}
		}
	}
}

// SubscribeOptions choose what Client.Subscribe tells.
type SubscribeOptions struct {
	Type   string  // only tasks of this type
	States []State // of completed, cancelled and dead; none: all three
}

// Subscribe tells the tasks of a queue as they finish, until the loop ends. The first update has no tasks: it says that
// from now on none is missed. An error is the last that is told. ErrNotFound: there is no such queue.
func (c *Client) Subscribe(ctx context.Context, queue string, options SubscribeOptions) iter.Seq2[*Update, error] {
	return func(yield func(*Update, error) bool) {
		request := &pb.SubscribeTasksRequest{Queue: queue, Type: options.Type}
		for _, state := range options.States {
			number, err := shape.EnumNumber(pb.TaskState(0).Descriptor(), string(state))
			if err != nil {
				yield(nil, invalid("states", "%v", err))
				return
			}
			request.States = append(request.States, pb.TaskState(number))
		}
		for response, err := range repeat[pb.SubscribeTasksResponse](ctx, c, "TaskService/SubscribeTasks", request) {
			if err != nil {
				yield(nil, err)
				return
			}
			update := &Update{Gap: response.again}
			shape.Read(response.message, update)
			if !yield(update, nil) {
				return
			}
		}
	}
}

// A told message is one of a stream. It is `again` the first after the connection was lost.
type told[P any] struct {
	message P
	again   bool
}

// repeat reads what a broker streams, and opens the stream anew when the broker was away.
func repeat[Response any, P interface {
	*Response
	proto.Message
}](ctx context.Context, c *Client, method string, request proto.Message) iter.Seq2[told[P], error] {
	if c.backend != nil {
		return func(yield func(told[P], error) bool) { yield(told[P]{}, fromStatus(bridge.Unsupported(method))) }
	}
	return func(yield func(told[P], error) bool) {
		connection, err := c.waits.take()
		if err != nil {
			yield(told[P]{}, c.errorOf(err))
			return
		}
		defer c.waits.give(connection)
		channel := connection.channel
		ctx, cancel := c.scope(ctx)
		defer cancel()
		heardBefore := false
		var search rpc.Search
		route := channel.Route
		for failures := 1; ; failures++ {
			heard, goOn, began := false, true, time.Now()
			turn, err := channel.Use(func(conn *grpc.ClientConn, _ rpc.Turn) (err error) {
				heard, goOn, err = read(ctx, conn, method, request, func(message P, first bool) bool {
					route.Reached()
					return yield(told[P]{message, first && heardBefore}, nil)
				})
				return err
			})
			if !goOn {
				return
			}
			if heard {
				heardBefore, failures = true, rpc.FailuresAfter(failures, time.Since(began))
			}
			if err == nil {
				err = status.Error(codes.Unavailable, "the broker stopped")
			}
			if ctx.Err() != nil {
				err = status.FromContextError(ctx.Err()).Err()
			}
			route.Note(turn, err, time.Now())
			if status.Code(err) != codes.Unavailable || !heardBefore && c.options.FailFast && search.TriedAll(route, turn) {
				yield(told[P]{}, c.errorOf(rpc.Explain(c.options, err, nil)))
				return
			}
			pause(ctx, route.Pause(c.options.Pause(failures), time.Now()))
		}
	}
}

// read reads one stream to its end. It says whether there was an answer, and whether its reader wants more.
func read[Response any, P interface {
	*Response
	proto.Message
}](ctx context.Context, conn *grpc.ClientConn, method string, request proto.Message, yield func(message P, first bool) bool) (heard, goOn bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, rpc.Method(method))
	if err != nil {
		return false, true, rpc.CallError(ctx, err)
	}
	if err := stream.SendMsg(request); err == nil {
		_ = stream.CloseSend() // RecvMsg tells what is wrong
	}
	for {
		message := P(new(Response))
		if err := stream.RecvMsg(message); err != nil {
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return heard, true, rpc.CallError(ctx, err)
		}
		if !yield(message, !heard) {
			return true, false, nil
		}
		heard = true
	}
}
