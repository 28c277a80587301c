package rpc

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/pb"
)

const (
	requiredProtocol = 2
	outdatedReason   = "OUTDATED_BROKER"
	// Streams have no deadline, so their check has this one.
	streamCheckTimeout = 30 * time.Second
)

var getProtocol = Method("AdminService/GetProtocol")

// A ProtocolCheck refuses a broker that is older than this library, because such a broker would ignore the fields that it
// does not know. Until one check has passed, each attempt of a call begins with it, and fails with its error.
type ProtocolCheck struct{ passed atomic.Bool }

func (p *ProtocolCheck) options() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(p.beforeCall), grpc.WithChainStreamInterceptor(p.beforeStream)}
}

func (p *ProtocolCheck) precedes(method string) bool {
	return !p.passed.Load() && method != getProtocol && strings.HasPrefix(method, Method(""))
}

func (p *ProtocolCheck) beforeCall(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	if p.precedes(method) {
		if err := p.check(ctx, conn, options...); err != nil {
			return err
		}
	}
	return invoke(ctx, method, request, response, conn, options...)
}

func (p *ProtocolCheck) beforeStream(ctx context.Context, kind *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	if p.precedes(method) {
		limited, cancel := context.WithCancel(ctx)
		defer cancel()
		timer := time.AfterFunc(streamCheckTimeout, cancel)
		err := p.check(limited, conn)
		if !timer.Stop() && err != nil {
			return nil, status.Error(codes.Unavailable, "the broker is not responding")
		} else if err != nil {
			return nil, err
		}
	}
	return open(ctx, kind, conn, method, options...)
}

func (p *ProtocolCheck) check(ctx context.Context, conn *grpc.ClientConn, options ...grpc.CallOption) error {
	response := &pb.GetProtocolResponse{}
	err := conn.Invoke(ctx, getProtocol, &pb.GetProtocolRequest{}, response, options...)
	switch {
	case status.Code(err) == codes.Unimplemented && !strings.Contains(err.Error(), "HTTP status code"): // not a proxy's 404
		return outdated(1)
	case err != nil:
		return err
	case response.Protocol < requiredProtocol:
		return outdated(response.Protocol)
	}
	p.passed.Store(true)
	return nil
}

func outdated(protocol uint32) error {
	message := fmt.Sprintf("the broker has protocol %d, but this library needs protocol %d; upgrade the broker first", protocol, requiredProtocol)
	refusal, err := status.New(codes.FailedPrecondition, message).WithDetails(&errdetails.ErrorInfo{Reason: outdatedReason})
	if err != nil {
		return err
	}
	return refusal.Err()
}

// IsOutdated reports whether a call was not sent because the broker is older than this library.
func IsOutdated(err error) bool {
	return status.Code(err) == codes.FailedPrecondition && slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, ok := detail.(*errdetails.ErrorInfo)
		return ok && info.Reason == outdatedReason
	})
}
