package rpc

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"
)

const resolveInterval = 750 * time.Millisecond

// dnsName splits an address whose IP address can change.
func dnsName(address string) (host, port string, ok bool) {
	address = strings.TrimPrefix(address, "dns:///")
	host, port, err := net.SplitHostPort(address)
	if err != nil || !hostAndPort.MatchString(address) || host == "localhost" || host == "unix" {
		return "", "", false
	}
	_, err = netip.ParseAddr(host)
	return host, port, err != nil
}

// A dnsResolver resolves the name of one connection repeatedly while that is not ready. gRPC's own resolver waits 30 s
// between lookups, which can be changed only for the whole process.
type dnsResolver struct {
	host, port string
	conn       *grpc.ClientConn // set before the first call
}

func (*dnsResolver) Scheme() string { return "dns" }

func (r *dnsResolver) Build(_ resolver.Target, client resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	ctx, cancel := context.WithCancel(context.Background())
	go r.watch(ctx, client)
	return dnsWatch(cancel), nil
}

func (r *dnsResolver) watch(ctx context.Context, client resolver.ClientConn) {
	var known []string
	for ctx.Err() == nil {
		found, err := net.DefaultResolver.LookupHost(ctx, r.host)
		if err != nil {
			client.ReportError(err)
		} else if sorted := slices.Sorted(slices.Values(found)); !slices.Equal(sorted, known) {
			known = sorted
			var state resolver.State
			for _, ip := range found {
				state.Addresses = append(state.Addresses, resolver.Address{Addr: net.JoinHostPort(ip, r.port)})
			}
			if client.UpdateState(state) != nil {
				known = nil // gRPC asks for another update
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(resolveInterval):
		}
		r.conn.WaitForStateChange(ctx, connectivity.Ready)
		r.conn.WaitForStateChange(ctx, connectivity.Idle)
	}
}

// movedFrom reports whether the name no longer has this address. A failed lookup proves no move.
func (r *dnsResolver) movedFrom(ctx context.Context, address net.Addr) bool {
	found, err := net.DefaultResolver.LookupHost(ctx, r.host)
	return err == nil && !slices.ContainsFunc(found, func(ip string) bool { return net.JoinHostPort(ip, r.port) == address.String() })
}

type dnsWatch context.CancelFunc

// ResolveNow has no effect, because watch follows the state of the connection.
func (dnsWatch) ResolveNow(resolver.ResolveNowOptions) {}

func (w dnsWatch) Close() { w() }
