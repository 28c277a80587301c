package rpc

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
)

const (
	staleAfter        = 11 * time.Second       // just over the keepalive period
	suspiciousSilence = 500 * time.Millisecond // a timeout after a shorter silence says nothing about the connection
)

// liveness decides whether a connection still deserves new calls. A frozen process, such as a serverless function, sends
// no keepalives, so a NAT may have dropped its connection without telling either side.
type liveness struct {
	heardAt atomic.Int64 // by the wall clock, which also counts a suspended machine; 0: nothing was received yet
	suspect atomic.Bool
}

func (l *liveness) silence(now time.Time) time.Duration {
	if heardAt := l.heardAt.Load(); heardAt != 0 {
		return time.Duration(now.UnixNano() - heardAt).Abs()
	}
	return 0
}

func (l *liveness) stale(now time.Time) bool {
	return l.suspect.Load() || l.silence(now) > staleAfter
}

func (l *liveness) heard(now time.Time) {
	if l.stale(now) {
		l.suspect.Store(true) // bytes that are read after a freeze may have arrived long before
	}
	l.heardAt.Store(now.UnixNano())
}

func (l *liveness) timedOut(began, now time.Time) {
	if l.silence(now) >= max(now.Sub(began), suspiciousSilence) {
		l.suspect.Store(true)
	}
}

// observedCredentials report the reads of each socket, which gRPC reveals only to its credentials.
type observedCredentials struct {
	credentials.TransportCredentials
	liveness *liveness
}

func (c observedCredentials) Clone() credentials.TransportCredentials { return c }

func (c observedCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c.liveness.heardAt.Store(0)
	return c.TransportCredentials.ClientHandshake(ctx, authority, observedSocket{raw, c.liveness})
}

type observedSocket struct {
	net.Conn
	liveness *liveness
}

func (s observedSocket) Read(into []byte) (int, error) {
	count, err := s.Conn.Read(into)
	if count > 0 {
		s.liveness.heard(time.Now())
	}
	return count, err
}
