package penstock

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/bridge"
)

// An oldBroker ignores unknown fields, so every call succeeds.
type oldBroker struct{ bridge.Backend }

func (oldBroker) Call(string, proto.Message, proto.Message) error { return nil }

func TestWorkflowFiltersFailOnABrokerThatIgnoresThem(t *testing.T) {
	client := testSupport{}.NewClient(oldBroker{})
	for _, filter := range []TaskFilter{{Queue: "q", Parent: "0000000000001"}, {Queue: "q", Workflows: true}} {
		_, listErr := client.TaskPage(t.Context(), filter, 1, "")
		_, bulkErr := client.Bulk().Start(t.Context(), BulkSpec{Action: "cancel", Filter: filter})
		if status.Code(listErr) != codes.Unimplemented || status.Code(bulkErr) != codes.Unimplemented {
			t.Errorf("%+v: got %v and %v", filter, listErr, bulkErr)
		}
	}
}
