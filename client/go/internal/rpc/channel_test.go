package rpc

import (
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/types/known/emptypb"
)

func TestNotLeaderOpensANewConnectionAndDrainsTheOldOne(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return names(address) }))
	go server.Serve(listener)
	defer server.Stop()
	channel, err := NewChannel(Options{Addresses: []string{address}})
	if err != nil {
		t.Fatal(err)
	}
	defer channel.Close()
	channel.Route.inCluster = true
	inFlight, err := channel.acquire(address, true)
	if err != nil {
		t.Fatal(err)
	}

	var peers [2]peer.Peer
	for i := range peers {
		_, err := channel.Invoke(t.Context(), "TaskService/GetTask", &emptypb.Empty{}, &emptypb.Empty{}, grpc.Peer(&peers[i]), grpc.WaitForReady(true))
		if _, is := NotLeader(err); !is {
			t.Fatalf("got %v, want NOT_LEADER", err)
		}
	}
	if peers[0].LocalAddr.String() == peers[1].LocalAddr.String() {
		t.Error("both attempts used the same connection")
	}
	inFlight.conn.WaitForStateChange(t.Context(), connectivity.Connecting)
	if state := inFlight.conn.GetState(); state != connectivity.Ready {
		t.Fatalf("the connection of the call in flight is %v", state)
	}
	channel.release(inFlight, nil)
	inFlight.conn.WaitForStateChange(t.Context(), connectivity.Ready)
	if state := inFlight.conn.GetState(); state != connectivity.Shutdown {
		t.Errorf("the drained connection is %v", state)
	}
}

func TestNotLeaderReplacesAConnectionThatIsNotYetReportedReady(t *testing.T) {
	const address = "127.0.0.1:1" // never dialed, because no RPC is made
	for _, leader := range []string{address, ""} {
		channel, err := NewChannel(Options{Addresses: []string{address}})
		if err != nil {
			t.Fatal(err)
		}
		defer channel.Close()
		var links [2]*link
		for i := range links {
			if links[i], err = channel.acquire(address, true); err != nil {
				t.Fatal(err)
			}
			channel.release(links[i], names(leader))
		}
		if links[0] == links[1] {
			t.Errorf("with leader %q, both attempts used the same connection", leader)
		}
	}
}
