package penstocktest

import (
	"context"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/pb"
)

// library has the unexported parts of package penstock that the helpers need.
var library = bridge.Library.(interface {
	Connect(getenv func(string) string) (*penstock.Client, error)
	Start(worker *penstock.Worker, getenv func(string) string) error

	// Encode uploads the task's files to the backend.
	Encode(task penstock.NewTask, backend bridge.Backend) (*pb.TaskSpec, error)
	NewClient(backend bridge.Backend) *penstock.Client
	NewRunner(ctx context.Context, worker *penstock.Worker, backend bridge.Backend) (bridge.Runner, error)
	// NewTask returns a handler's context, its cancel function, and a function that takes the reports since its last call.
	NewTask(ctx context.Context, delivery *pb.Delivery, backend bridge.Backend) (context.Context, context.CancelCauseFunc, func() *pb.WorkRequest)
	// Flush waits until the task's output has reached the backend, and returns its reported costs.
	Flush(task *penstock.Task) (map[string]int64, error)
	FollowUps(task *penstock.Task) []*pb.TaskSpec
})
