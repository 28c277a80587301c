package penstock_test

import (
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// lossyClient loses the response to its first call after GetProtocol, after the broker has applied it.
func lossyClient(t *testing.T, broker *penstocktest.Broker) *penstock.Client {
	upstream := must(grpc.NewClient(broker.Endpoint, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	loss := make(chan error, 1)
	loss <- status.Error(codes.Unavailable, "lost")
	close(loss)
	proxy := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		var request, response emptypb.Empty // which keep unknown fields
		method, _ := grpc.MethodFromServerStream(stream)
		if err := stream.RecvMsg(&request); err != nil {
			return err
		}
		if err := upstream.Invoke(stream.Context(), method, &request, &response); err != nil {
			return err
		}
		if !strings.HasSuffix(method, "/GetProtocol") {
			if err := <-loss; err != nil {
				return err
			}
		}
		return stream.SendMsg(&response)
	}))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	served := async(func() error { return proxy.Serve(listener) })
	t.Cleanup(func() { proxy.Stop(); must(0, <-served)(t); must(0, upstream.Close())(t) })
	client := must(penstock.NewClient(penstock.ClientOptions{Endpoint: listener.Addr().String()}))(t)
	t.Cleanup(func() { must(0, client.Close())(t) })
	return client
}

func TestARetriedCancellationIsNotASecondOne(t *testing.T) {
	broker, ctx := penstocktest.Start(t), t.Context()
	client, lossy := broker.Client(), lossyClient(t, broker)
	id := must(Pack.Enqueue(ctx, client, ""))(t)
	queue := must(client.Get(ctx, id))(t).Spec.Queue
	must(client.Call(ctx, "WorkerService.Lease", map[string]any{"queues": []string{queue}}))(t)
	// The second cancellation of a task ends its pull lease.
	for _, want := range []penstock.State{penstock.Running, penstock.Cancelled} {
		must(lossy.Cancel(ctx, id, ""))(t)
		if state := must(client.Get(ctx, id))(t).State; state != want {
			t.Errorf("the task is %s, want %s", state, want)
		}
	}
}
