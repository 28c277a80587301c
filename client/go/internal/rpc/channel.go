package rpc

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// So many connections are kept to leaders that are not in the list.
const detoursMax = 4

// Failures that name no leader replace a connection at most this often.
const renewInterval = 250 * time.Millisecond

// A Channel has a connection for each broker that was called, and the route that says whose turn it is. Any goroutine may
// use it.
type Channel struct {
	Route   *Route
	options Options

	mu        sync.Mutex
	links     []*link // the oldest first
	renewedAt time.Time
	closed    bool
}

// A link is the connection to one broker. One that was made before a cluster showed is too patient for it, and stays only
// for the calls that it has.
type link struct {
	address   string
	inCluster bool
	timeout   time.Duration // to connect
	conn      *grpc.ClientConn
	liveness  *liveness
	calls     int  // in flight
	draining  bool // it takes no new calls, and closes after the last one
}

// NewChannel makes one; it connects with the first call.
func NewChannel(options Options) (*Channel, error) {
	channel := &Channel{Route: NewRoute(options.Addresses), options: options}
	if _, err := channel.Use(func(*grpc.ClientConn, Turn) error { return nil }); err != nil {
		return nil, errors.New(status.Convert(err).Message())
	}
	return channel, nil
}

// Use runs one call on the connection of the current turn. Its caller tells the route what came of it.
func (c *Channel) Use(call func(*grpc.ClientConn, Turn) error) (turn Turn, err error) {
	turn = c.Route.Turn()
	used, err := c.acquire(turn.Address, c.Route.InCluster())
	if err != nil {
		return turn, err
	}
	defer func() { c.release(used, err) }()
	return turn, call(used.conn, turn)
}

func (c *Channel) acquire(address string, inCluster bool) (*link, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, status.Error(codes.Canceled, "the client was closed")
	}
	options := c.options
	options.ConnectTimeout = c.Route.ConnectTimeout()
	for _, known := range c.links {
		if known.address == address && known.inCluster == inCluster && !known.draining {
			// The connect timeout of a ClientConn cannot be changed.
			if inCluster && known.timeout != options.ConnectTimeout && isDown(known.conn) || known.liveness.stale(time.Now()) {
				known.draining = true
				c.closeIfDrained(known)
				break
			}
			known.calls++
			return known, nil
		}
	}
	options.liveness = &liveness{}
	conn, err := Dial(options, address, inCluster)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	added := &link{address: address, inCluster: inCluster, timeout: options.ConnectTimeout, conn: conn, liveness: options.liveness, calls: 1}
	c.links = append(c.links, added)
	c.dropDetour()
	return added, nil
}

// release ends a call. After UNAVAILABLE on a working connection, later calls get a new one, which a load balancer may
// route to another broker.
func (c *Channel) release(used *link, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if status.Code(err) == codes.Unavailable && !used.draining {
		leader, responded := NotLeader(err)
		// A response can arrive before gRPC reports the connection as ready.
		working := responded || used.conn.GetState() == connectivity.Ready
		if working && (leader != "" || time.Since(c.renewedAt) >= renewInterval) {
			used.draining, c.renewedAt = true, time.Now()
		}
	}
	used.calls--
	c.closeIfDrained(used)
}

// Stale reports whether a connection has been silent for too long, so that a stream should move to a new one.
func (c *Channel) Stale(conn *grpc.ClientConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.links, func(known *link) bool { return known.conn == conn && known.liveness.stale(time.Now()) })
}

// TimedOut retires the connections that received nothing during a call that timed out. A connect in progress continues.
func (c *Channel) TimedOut(began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range c.links {
		if known.conn.GetState() == connectivity.Ready {
			known.liveness.timedOut(began, time.Now())
		}
	}
}

func isDown(conn *grpc.ClientConn) bool {
	state := conn.GetState()
	return state == connectivity.Idle || state == connectivity.TransientFailure
}

func (c *Channel) closeIfDrained(used *link) {
	if used.draining && used.calls == 0 {
		c.links = slices.DeleteFunc(c.links, func(known *link) bool { return known == used })
		go func() { _ = used.conn.Close() }() // may wait for the socket; fails only for one that is closed
	}
}

// Invoke makes one attempt of a call, and tells the route what came of it.
func (c *Channel) Invoke(ctx context.Context, method string, request, response proto.Message, options ...grpc.CallOption) (Turn, error) {
	var trailer metadata.MD
	options = append(options, grpc.Trailer(&trailer))
	turn, err := c.Use(func(conn *grpc.ClientConn, _ Turn) error {
		return CallError(ctx, conn.Invoke(ctx, Method(method), request, response, options...))
	})
	if code := status.Code(err); code != codes.Unavailable && code != codes.DeadlineExceeded && code != codes.Canceled {
		c.Route.Reached()
	}
	if err != nil {
		c.Route.Note(turn, err, time.Now())
	} else if hints := trailer["penstock-leader"]; len(hints) > 0 {
		c.Route.followHint(turn, hints[0], time.Now())
	}
	return turn, err
}

// dropDetour closes the oldest connection to an address that is not listed, if there are too many.
func (c *Channel) dropDetour() {
	var detours []int
	for at, known := range c.links {
		if !c.Route.isListed(known.address) && !known.draining {
			detours = append(detours, at)
		}
	}
	if len(detours) > detoursMax {
		oldest := detours[0]
		_ = c.links[oldest].conn.Close() // fails only for one that is closed
		c.links = slices.Delete(c.links, oldest, oldest+1)
	}
}

// Close ends all connections, and the calls that they have.
func (c *Channel) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	var errs []error
	for _, known := range c.links {
		errs = append(errs, known.conn.Close())
	}
	c.links = nil
	return errors.Join(errs...)
}
