package penstock

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/pb"
)

// A ValueView is the result of a step or the value of a signal. ValueOf decodes it.
type ValueView struct {
	Extent      string // how much of the value Data contains: complete, preview, truncated, not_retained or withheld
	Data        []byte
	ContentType string
	Size        int // of the whole value; 0 if it is unknown
}

// GetWorkflowWithValues is GetWorkflow with the results of steps and the values of signals. Large values are previews.
// Unless step is empty, it returns only that step, and does not shorten its value.
func (c *Client) GetWorkflowWithValues(ctx context.Context, id, step string) (*WorkflowInfo, error) {
	return c.getWorkflow(ctx, &pb.GetWorkflowRequest{TaskId: id, IncludeValues: true, Step: step})
}

// ValueOf decodes a value like a result. It fails with ErrDenied if the value is withheld, and with ErrState if it is
// missing or incomplete.
func ValueOf[T any](view *ValueView) (T, error) {
	var none T
	switch {
	case view == nil:
		return none, fromStatus(status.Error(codes.FailedPrecondition, "the step has no value"))
	case view.Extent == "withheld":
		return none, fromStatus(status.Error(codes.PermissionDenied, "the value requires the read-payloads permission"))
	case view.Extent == "preview":
		return none, fromStatus(status.Error(codes.FailedPrecondition, "the value is only a preview; request its step to get all of it"))
	case view.Extent != "complete":
		return none, fromStatus(status.Error(codes.FailedPrecondition, "the broker has not retained the whole value"))
	}
	value, err := decode[T](Payload{view.Data, view.ContentType})
	if err != nil {
		return none, fmt.Errorf("penstock: the value %w", err)
	}
	return value, nil
}
