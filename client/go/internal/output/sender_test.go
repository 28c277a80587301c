package output

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

// A broker may restart with a lower limits.message than the session has reported.
func TestLowerMessageLimitFailsOnlyTheOversizedStream(t *testing.T) {
	const limit = 10_000
	buffered, stored := make(chan struct{}), map[string]uint64{}
	sender := NewSender("q", func(request *pb.EmitRequest, response *pb.EmitResponse) error {
		<-buffered
		if size := proto.Size(request); size > limit {
			return status.Errorf(codes.ResourceExhausted, "Received message larger than max (%d vs. %d)", size, limit)
		}
		for _, batch := range request.Batches {
			if batch.GetOffset() != stored[batch.TaskId] {
				t.Errorf("got offset %d after %d writes", batch.GetOffset(), stored[batch.TaskId])
			}
			stored[batch.TaskId] += uint64(len(batch.Writes))
			response.Results = append(response.Results, &pb.OutputBatchResult{})
		}
		return nil
	})
	streams := map[int]*Stream{}
	for _, size := range []int{3000, limit, 4000} {
		streams[size] = sender.Open(&pb.Delivery{TaskId: fmt.Sprint(size)}, 4<<20, func(err error) error { return err })
		for range 10 {
			if err := streams[size].Append(strings.Repeat("1", size), "", 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	close(buffered)
	for size, stream := range streams {
		if err := stream.Flush(t.Context()); errors.As(err, new(*WriteError)) != (size == limit) {
			t.Errorf("items of %d bytes: got %v", size, err)
		}
	}
	if got := fmt.Sprint(stored); got != "map[3000:10 4000:10]" {
		t.Error(got)
	}
}
