package penstock_test

// The shared rules are in tests/languages/cases/protocol.yaml.

import (
	"errors"
	"net"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/pb"
)

// A protocolBroker reports its protocol, or is unavailable while that is 0. It answers all other calls like EnqueueMany.
type protocolBroker struct {
	endpoint       string
	protocol       atomic.Uint32
	checks, others atomic.Int32
}

func startProtocolBroker(t *testing.T) *protocolBroker {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	broker := &protocolBroker{endpoint: listener.Addr().String()}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(stream); path.Base(method) != "GetProtocol" {
			broker.others.Add(1)
			return stream.SendMsg(&pb.EnqueueManyResponse{Results: []*pb.EnqueueResult{{TaskId: "1"}}})
		}
		broker.checks.Add(1)
		if protocol := broker.protocol.Load(); protocol > 0 {
			return stream.SendMsg(&pb.GetProtocolResponse{Protocol: protocol})
		}
		return status.Error(codes.Unavailable, "starting")
	}))
	served := async(func() error { return server.Serve(listener) })
	t.Cleanup(func() { server.Stop(); must(0, <-served)(t) })
	return broker
}

func expectOutdated(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, penstock.ErrState) || !strings.Contains(err.Error(), "upgrade the broker first") {
		t.Errorf("got %v", err)
	}
}

func TestALowerProtocolIsRefusedUntilTheBrokerIsUpgraded(t *testing.T) {
	broker, ctx := startProtocolBroker(t), t.Context()
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.endpoint}))(t)
	defer client.Close()
	broker.protocol.Store(1)
	_, err := client.Enqueue(ctx, "q", "t", nil)
	expectOutdated(t, err)
	expectOutdated(t, client.Queues().Drain(ctx, "q"))
	broker.protocol.Store(3)
	for range 2 {
		must(0, client.Queues().Drain(ctx, "q"))(t)
	}
	if checks, others := broker.checks.Load(), broker.others.Load(); checks != 3 || others != 2 {
		t.Errorf("got %d checks and %d other calls", checks, others)
	}
}

func TestSpooledTasksWaitForTheUpgrade(t *testing.T) {
	broker, ctx := startProtocolBroker(t), t.Context()
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: broker.endpoint, SpoolDir: t.TempDir(), FailFast: true}))(t)
	defer client.Close()
	must(client.EnqueueOrSpool(ctx, penstock.NewTask{Queue: "q", Type: "t"}))(t)
	broker.protocol.Store(1)
	_, err := client.FlushSpool(ctx)
	expectOutdated(t, err)
	broker.protocol.Store(2)
	if spool := must(client.FlushSpool(ctx))(t); spool.Failed != 0 || broker.others.Load() != 1 {
		t.Errorf("got %+v after %d deliveries", spool, broker.others.Load())
	}
}
