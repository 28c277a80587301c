package rpc

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/token"
)

func TestATokenGoesInPlaintextOnlyToLoopback(t *testing.T) {
	plain := Options{Token: &token.Source{}}
	for address := range strings.FieldsSeq("localhost:1 LOCALHOST:1 127.3.2.1:1 [::1]:1 [::ffff:127.0.0.1]:1 0.0.0.0:1 [::]:1 :1 unix:/a dns:///localhost:1") {
		if err := plain.CheckPlaintext(address); err != nil {
			t.Error(err)
		}
	}
	for address := range strings.FieldsSeq("a.invalid:1 localhost.invalid:1 127.0.0.1.invalid:1 192.0.2.1:1 [2001:db8::1]:1 dns://a.invalid/localhost:1") {
		if plain.CheckPlaintext(address) == nil {
			t.Errorf("%s is allowed", address)
		}
		for _, allowed := range []Options{{}, {Token: plain.Token, TLS: &tls.Config{}}, {Token: plain.Token, AllowPlaintext: true}} {
			if err := allowed.CheckPlaintext(address); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestALeaderBeyondLoopbackIsUnreachableForAPlaintextToken(t *testing.T) {
	channel, err := NewChannel(Options{Addresses: []string{"127.0.0.1:1"}, Token: &token.Source{}})
	if err != nil {
		t.Fatal(err)
	}
	defer channel.Close()
	channel.Route.turn = Turn{number: 2, Address: "leader.invalid:7420", redirected: true}
	turn, err := channel.Use(func(*grpc.ClientConn, Turn) error { return nil })
	channel.Route.Note(turn, err, time.Now())
	if next := channel.Route.Turn(); status.Code(err) != codes.Unavailable || next.Address != "127.0.0.1:1" || !next.forward {
		t.Errorf("got %v, and the turn %+v", err, next)
	}
}
