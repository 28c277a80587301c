package token

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// DialOptions add the token to each call, and replace a function's token when the broker rejects it.
func (s *Source) DialOptions() []grpc.DialOption {
	options := []grpc.DialOption{grpc.WithPerRPCCredentials(s)}
	if f := s.function; f != nil {
		options = append(options, grpc.WithChainUnaryInterceptor(f.interceptCall), grpc.WithChainStreamInterceptor(f.interceptStream))
	}
	return options
}

// rejected discards the token if the broker has rejected it.
func (f *function) rejected(token string, err error) bool {
	if status.Code(err) != codes.Unauthenticated || IsFailure(err) {
		return false
	}
	f.discard(token)
	return true
}

func (f *function) interceptCall(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	for first := true; ; first = false {
		token, reused, err := f.get(ctx)
		if err != nil {
			return err
		}
		err = invoke(ctx, method, request, response, conn, options...)
		if !f.rejected(token, err) || !reused || !first {
			return err
		}
	}
}

func (f *function) interceptStream(ctx context.Context, kind *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	token, reused, err := f.get(ctx)
	if err != nil {
		return nil, err
	}
	translate := func(err error) error {
		if f.rejected(token, err) && reused {
			// The caller then reconnects, as after a disconnect.
			return status.Error(codes.Unavailable, "the cached token was rejected and is being renewed: "+status.Convert(err).Message())
		}
		return err
	}
	stream, err := open(ctx, kind, conn, method, options...)
	if err != nil {
		return nil, translate(err)
	}
	return translatedStream{stream, translate}, nil
}

type translatedStream struct {
	grpc.ClientStream
	translate func(error) error
}

func (s translatedStream) RecvMsg(message any) error {
	return s.translate(s.ClientStream.RecvMsg(message))
}
