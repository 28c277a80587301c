package rpc

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	tick = 250 * time.Millisecond
	// After so many ticks of silence a broker is asked whether it lives (2 s), and after so many it is left (1.5 s later).
	askAfter     = 8
	leaveAfter   = 14
	resolveEvery = int(resolveInterval / tick)
)

// A silenceGuard breaks the connection to a broker that says nothing while calls wait for it. A leader that stands still
// closes no connection, and gRPC for Go pings every 10 s at most. So the guard asks with a health check.
//
// It wraps the credentials because they are handed each new socket, however that was dialled.
type silenceGuard struct {
	credentials.TransportCredentials
	conn  *grpc.ClientConn // set before the first call
	calls atomic.Int64     // that are open
	used  atomic.Bool      // since the last tick: a call with a short deadline may be over by the next

	// Set outside a cluster, where a silent broker is left only if its name has a new address.
	onlyIfMoved *dnsResolver
}

// options make a connection show the guard its sockets and calls.
func (g *silenceGuard) options() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithTransportCredentials(g),
		grpc.WithUnaryInterceptor(func(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			g.enter()
			defer g.calls.Add(-1)
			return invoke(ctx, method, request, response, conn, options...)
		}),
		grpc.WithStreamInterceptor(func(ctx context.Context, kind *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, kind, conn, method, options...)
			if err == nil {
				g.enter()
				context.AfterFunc(ctx, func() { g.calls.Add(-1) }) // each of our streams has a context that ends with it
			}
			return stream, err
		}),
	}
}

func (g *silenceGuard) enter() {
	g.calls.Add(1)
	g.used.Store(true)
}

func (g *silenceGuard) Clone() credentials.TransportCredentials { return g }

func (g *silenceGuard) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	socket := &guardedSocket{Conn: raw}
	open, end := context.WithCancel(context.Background())
	socket.end = end
	secured, info, err := g.TransportCredentials.ClientHandshake(ctx, authority, socket)
	if err != nil {
		end()
		return nil, nil, err
	}
	go g.watch(open, socket)
	return secured, info, nil
}

// watch counts ticks and reads no clock, so that a pause of this process is not taken for one of the broker.
func (g *silenceGuard) watch(open context.Context, socket *guardedSocket) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	connected := false // until then the connect timeout applies
	for silent := 0; !g.givesUp(open, socket, silent); {
		select {
		case <-open.Done():
			return
		case <-ticker.C:
		}
		used := g.used.Swap(false) || g.calls.Load() > 0
		if socket.heard.Swap(false) {
			silent, connected = 0, true
		} else if used && connected {
			if silent++; silent == askAfter {
				go g.ask(open)
			}
		}
	}
	socket.stoodStill.Store(true)
	_ = socket.Close() // gRPC fails the calls that it has with UNAVAILABLE
}

func (g *silenceGuard) givesUp(open context.Context, socket *guardedSocket, silent int) bool {
	if g.onlyIfMoved == nil {
		return silent >= leaveAfter
	}
	overdue := silent - askAfter
	return overdue > 0 && overdue%resolveEvery == 0 && g.onlyIfMoved.movedFrom(open, socket.RemoteAddr()) && !socket.heard.Load()
}

func (g *silenceGuard) ask(open context.Context) {
	// Any answer will do, a refusal too, and the socket notes it.
	_ = g.conn.Invoke(open, "/grpc.health.v1.Health/Check", &emptypb.Empty{}, &emptypb.Empty{})
}

type guardedSocket struct {
	net.Conn
	end        context.CancelFunc
	heard      atomic.Bool
	stoodStill atomic.Bool
}

func (s *guardedSocket) Read(into []byte) (int, error) {
	count, err := s.Conn.Read(into)
	if count > 0 {
		s.heard.Store(true)
	}
	if err != nil && s.stoodStill.Load() {
		err = errors.New("the connection stopped responding")
	}
	return count, err
}

func (s *guardedSocket) Close() error {
	s.end()
	return s.Conn.Close()
}
