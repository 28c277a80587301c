// Package bridge gives penstocktest access to package penstock without adding to the public API.
package bridge

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

// Library is set by package penstock. penstocktest declares its interface, which needs the types of that package.
var Library any

// A Backend replaces the broker of a client. Its errors are gRPC statuses.
type Backend interface {
	Enqueue(specs []*pb.TaskSpec) ([]*pb.EnqueueResult, error)
	// EnqueueRows stands for an outbox table and its relay.
	EnqueueRows(specs []*pb.TaskSpec, uids []string) error
	Call(method string, request, response proto.Message) error
}

// A Runner runs the handlers of a worker without a connection.
type Runner interface {
	// BatchSize is how many such tasks run together, or 0 if the worker does not take the task.
	BatchSize(spec *pb.TaskSpec) int
	// Run runs one task or batch and returns what the worker would send to the broker.
	Run(deliveries []*pb.Delivery) *pb.WorkRequest
	Stop()
}

// Unsupported is the error for a feature that needs a broker.
func Unsupported(feature string) error {
	return status.Errorf(codes.Unimplemented, "penstocktest.Queue does not model %s; use penstocktest.Start for a real broker", feature)
}
