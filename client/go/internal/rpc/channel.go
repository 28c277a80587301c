package rpc

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// So many connections are kept to leaders that are not in the list.
const detoursMax = 4

// A Channel has a connection for each broker that was called, and the route that says whose turn it is. Any goroutine may
// use it.
type Channel struct {
	Route   *Route
	options Options

	mu     sync.Mutex
	links  []link // the oldest first
	closed bool
}

// A link is the connection to one broker. One that was made before a cluster showed is too patient for it, and stays only
// for the calls that it has.
type link struct {
	address   string
	inCluster bool
	conn      *grpc.ClientConn
}

// NewChannel makes one; it connects with the first call.
func NewChannel(options Options) (*Channel, error) {
	channel := &Channel{Route: NewRoute(options.Addresses), options: options}
	if _, _, err := channel.Way(); err != nil {
		return nil, errors.New(status.Convert(err).Message())
	}
	return channel, nil
}

// Way is where the next call goes. Its caller tells the route what came of it.
func (c *Channel) Way() (*grpc.ClientConn, Turn, error) {
	turn, inCluster := c.Route.Turn(), c.Route.InCluster()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, turn, status.Error(codes.Canceled, "the client was closed")
	}
	for _, known := range c.links {
		if known.address == turn.Address && known.inCluster == inCluster {
			return known.conn, turn, nil
		}
	}
	conn, err := Dial(c.options, turn.Address, inCluster)
	if err != nil {
		return nil, turn, status.Error(codes.Unavailable, err.Error())
	}
	c.links = append(c.links, link{turn.Address, inCluster, conn})
	c.dropDetour()
	return conn, turn, nil
}

// Invoke makes one attempt of a call, and tells the route what came of it.
func (c *Channel) Invoke(ctx context.Context, method string, request, response proto.Message, options ...grpc.CallOption) (Turn, error) {
	conn, turn, err := c.Way()
	if err == nil {
		err = CallError(ctx, conn.Invoke(ctx, Method(method), request, response, options...))
	}
	if err != nil {
		c.Route.Note(turn, err, time.Now())
	}
	return turn, err
}

// dropDetour closes the oldest connection to an address that is not listed, if there are too many.
func (c *Channel) dropDetour() {
	var detours []int
	for at, known := range c.links {
		if !c.Route.isListed(known.address) {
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
