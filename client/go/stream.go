package penstock

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/pb"
)

// OutputKind is the kind of an OutputEvent.
type OutputKind string

// The kinds of events in an output stream.
const (
	OutputItem    OutputKind = "item"    // the handler has emitted a value
	OutputRestart OutputKind = "restart" // the handler or a step runs again; see OutputEvent.Discards
	OutputEnd     OutputKind = "end"     // the task is completed, dead or cancelled
)

// An OutputEvent is one event of a task's output stream.
type OutputEvent struct {
	Kind OutputKind
	// Position counts items and restarts from 1, across attempts. The end repeats the last position.
	Position uint64

	Value json.RawMessage // of an item
	Step  string          // whose body emitted the item, if any

	Attempt     int      // of a restart
	KeepThrough uint64   // items without a step survive the restart up to this position
	Steps       []string // whose items the restart discards

	Task *TaskInfo // at the end; pass it to ResultOf
}

// Decode stores an item's value in what a pointer points to.
func (e *OutputEvent) Decode(into any) error {
	if err := decodeInto(Payload{e.Value, jsonType}, into); err != nil {
		return fmt.Errorf("penstock: the output at position %d %w", e.Position, err)
	}
	return nil
}

// Discards reports whether this event is a restart that makes an earlier item obsolete.
//
//	items = slices.DeleteFunc(items, event.Discards)
func (e *OutputEvent) Discards(item *OutputEvent) bool {
	if e.Kind != OutputRestart || item.Kind != OutputItem || item.Position > e.Position {
		return false
	}
	return item.Step == "" && item.Position > e.KeepThrough || slices.Contains(e.Steps, item.Step)
}

// Stream yields a task's output after a position, or all of it for 0. Each event comes once and in order, also across
// reconnects. The last one is the end or an error. Leaving the loop closes the call.
//
//	for event, err := range client.Stream(ctx, id, 0) {
func (c *Client) Stream(ctx context.Context, id string, after uint64) iter.Seq2[*OutputEvent, error] {
	return func(yield func(*OutputEvent, error) bool) {
		request := &pb.StreamOutputRequest{TaskId: id, AfterPosition: after}
		err := c.readOutput(ctx, request, func(response *pb.StreamOutputResponse) bool {
			for _, entry := range response.Entries {
				if request.AfterPosition = entry.Position; !yield(outputEvent(entry), nil) {
					return false
				}
			}
			if response.Task != nil {
				yield(&OutputEvent{Kind: OutputEnd, Position: request.AfterPosition, Task: taskInfo(response.Task)}, nil)
			}
			return response.Task == nil
		})
		if err != nil {
			yield(nil, err)
		}
	}
}

func outputEvent(entry *pb.OutputEntry) *OutputEvent {
	if restart := entry.GetRestart(); restart != nil {
		return &OutputEvent{Kind: OutputRestart, Position: entry.Position, Attempt: int(restart.Attempt), KeepThrough: restart.KeepThrough, Steps: restart.Steps}
	}
	return &OutputEvent{Kind: OutputItem, Position: entry.Position, Value: json.RawMessage(entry.GetJson()), Step: entry.Step}
}

// readOutput calls receive until that returns false. Each reconnect sends the request as receive has left it.
func (c *Client) readOutput(ctx context.Context, request *pb.StreamOutputRequest, receive func(*pb.StreamOutputResponse) bool) error {
	const method = "OutputService/StreamOutput"
	if c.backend != nil {
		response, err := ask[pb.StreamOutputResponse](ctx, c, method, request)
		if err == nil && receive(response) {
			err = fromStatus(status.Errorf(codes.FailedPrecondition, "task %s has not finished; call Queue.RunUntilIdle", request.TaskId))
		}
		return err
	}
	ctx, cancel := c.scope(ctx)
	defer cancel()
	for rejections := 1; ; rejections++ {
		for response, err := range repeat[pb.StreamOutputResponse](ctx, c, method, request) {
			if busy := findError[*Error](err); busy != nil && busy.RetryAfter > 0 && !c.options.FailFast {
				pause(ctx, busy.RetryAfter+c.options.Pause(rejections))
			} else if err != nil || !receive(response.message) {
				return err
			}
		}
	}
}

// A StreamLink is a signed URL that serves a task's output as server-sent events.
type StreamLink struct {
	URL        string
	ExpireTime time.Time
}

// StreamLink creates a URL with which an EventSource can read the task's output and outcome without a token. A lifetime
// of 0 means 24 h.
func (c *Client) StreamLink(ctx context.Context, id string, lifetime time.Duration) (*StreamLink, error) {
	request := &pb.CreateStreamLinkRequest{TaskId: id}
	if lifetime != 0 {
		request.Lifetime = durationpb.New(lifetime)
	}
	response, err := ask[pb.CreateStreamLinkResponse](ctx, c, "OutputService/CreateStreamLink", request)
	if err != nil {
		return nil, err
	}
	return &StreamLink{URL: response.Url, ExpireTime: response.ExpireTime.AsTime()}, nil
}
