package penstock

import (
	"context"
	"errors"
	"io"
	"reflect"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/exactjson"
	"penstock.internal/penstock/internal/output"
	"penstock.internal/penstock/internal/pb"
)

// Emit appends a value as JSON to the task's output stream, which Client.Stream reads. It returns once the value is
// buffered, waits while the buffer is full, and fails once the context has ended. Inside a Step, pass the body's context.
//
// Buffered items are stored before the task's outcome. If the broker rejects one, all later calls return that error. If no
// call has returned it, the task is rejected instead of completed.
func (t *Task) Emit(ctx context.Context, value any) error {
	json, err := encodeItem(value)
	if err != nil {
		return invalid("value", "%v", err)
	}
	stream, err := t.openOutput()
	switch {
	case err != nil:
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case len(json) > stream.itemLimit:
		return overLimit("an output item must be at most %d bytes (the broker's limits.result), got %d; emit it in parts", stream.itemLimit, len(json))
	}
	if journal := t.context().journal.Load(); journal != nil {
		return journal.Emit(ctx, stream.Stream, string(json))
	}
	if err := stream.AwaitRoom(ctx); err != nil {
		return err
	}
	return stream.Append(string(json), "", 0)
}

func encodeItem(value any) ([]byte, error) {
	switch value := value.(type) {
	case nil:
		return []byte("null"), nil
	case []byte, Payload:
		return nil, errors.New("must be a JSON value, not bytes; convert it to a string or a json.RawMessage")
	case proto.Message:
		return protojson.Marshal(value)
	}
	json, err := exactjson.Marshal(value)
	if err != nil && isStream(value) {
		return nil, errors.New("must be a JSON value, not a reader, channel or iterator; loop over it, and emit each item")
	}
	return json, err
}

func isStream(value any) bool {
	_, isReader := value.(io.Reader)
	kind := reflect.TypeOf(value).Kind()
	return isReader || kind == reflect.Chan || kind == reflect.Func
}

type runOutput struct {
	*output.Stream
	itemLimit int
}

// openOutput creates the run's stream on first use.
func (t *Task) openOutput() (*runOutput, error) {
	w, reports := t.worker, &t.context().reports
	if stream := reports.output.Load(); stream != nil {
		return stream, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	reports.mu.Lock()
	defer reports.mu.Unlock()
	if stream := reports.output.Load(); stream != nil || reports.ended != nil {
		return stream, reports.ended
	}
	sender := w.outputSender(t.run.Delivery.Spec.Queue)
	stream := &runOutput{sender.Open(t.run.Delivery, w.core.MessageLimit(), t.outputError), w.core.ResultLimit()}
	// The first item may overtake the frame with this checkpoint, which the broker would then ignore.
	if checkpoint, followUps := t.run.Checkpoint(); checkpoint != nil {
		if err := stream.Checkpoint(checkpoint, followUps); err != nil {
			return nil, err
		}
	}
	reports.output.Store(stream)
	return stream, nil
}

// outputSender requires the lock.
func (w *Worker) outputSender(queue string) *output.Sender {
	if w.senders[queue] == nil {
		w.senders[queue] = output.NewSender(queue, func(request *pb.EmitRequest, response *pb.EmitResponse) error {
			return w.call(context.Background(), "OutputService/Emit", request, response) // ends when the worker stops
		})
	}
	return w.senders[queue]
}

// outputError converts the failure of a write into the error that the handler gets.
func (t *Task) outputError(err error) error {
	if write := findError[*output.WriteError](err); write != nil && write.TooLarge {
		return overLimit("%s", write.Message)
	} else if write != nil {
		return invalidBecause("value", Reject(write))
	}
	if status.Code(err) == codes.Aborted {
		t.loseLease()
		return ErrLeaseLost
	}
	return fromStatus(err)
}
