// Package rpc makes calls to a broker, and makes them again while it is away or busy. It speaks gRPC's errors.
package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/tlsfiles"
	"penstock.internal/penstock/internal/token"
)

// Options of a connection.
type Options struct {
	Addresses []string       // of one broker, or of those of a cluster
	TLS       *tls.Config    // nil: plain text
	Token     *token.Source  // nil: none
	Protocol  *ProtocolCheck // shared by the connections of a client; nil: none
	Timeout   time.Duration
	FailFast  bool
	// The pause before a new attempt is drawn from 0 to a bound that doubles from the first to the second.
	PauseMin, PauseMax time.Duration
	// AllowPlaintext lets the token go to other machines without TLS.
	AllowPlaintext bool
	// ConnectTimeout applies in a cluster; see Route.ConnectTimeout.
	ConnectTimeout time.Duration

	liveness *liveness // set by a Channel for each of its connections
}

const (
	receivedMax  = 64 << 20 // the largest message that a broker may send: many deliveries, say
	streamWindow = 1 << 20  // what may be on its way to us without being read
	bufferSize   = 128 << 10
)

// Dial makes a connection to one broker, which comes about in the background. One of a cluster is given up on sooner.
func Dial(options Options, address string, inCluster bool) (*grpc.ClientConn, error) {
	if err := options.CheckPlaintext(address); err != nil { // a leader that a broker has named
		return nil, err
	}
	secrets := insecure.NewCredentials()
	if options.TLS != nil {
		secrets = tlsfiles.Credentials(options.TLS)
	}
	if options.liveness != nil {
		secrets = observedCredentials{secrets, options.liveness}
	}
	connect := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: options.PauseMin, Multiplier: 2, Jitter: 0.5, MaxDelay: options.PauseMax},
		MinConnectTimeout: connectTimeoutMax,
	}
	settings := []grpc.DialOption{grpc.WithTransportCredentials(secrets)}
	guard := &silenceGuard{TransportCredentials: secrets}
	if inCluster {
		connect.Backoff.MaxDelay = min(options.PauseMax, time.Second/3) // 500 ms with the jitter
		connect.MinConnectTimeout = options.ConnectTimeout
		settings = guard.options()
	}
	host, port, isName := dnsName(address)
	dns := &dnsResolver{host: host, port: port}
	if isName {
		settings = append(guard.options(), grpc.WithResolvers(dns))
		if !inCluster {
			guard.onlyIfMoved = dns
		}
	}
	settings = append(settings,
		// A broker is reached directly, also where http_proxy is set for other programs.
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		// Windows of a fixed size: otherwise gRPC measures the way with a ping for nearly every message.
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(4*streamWindow),
		grpc.WithReadBufferSize(bufferSize),
		grpc.WithWriteBufferSize(bufferSize),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 10 * time.Second, PermitWithoutStream: true}),
		grpc.WithConnectParams(connect),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(receivedMax), grpc.MaxCallSendMsgSize(1<<31-1)),
	)
	if options.Token != nil {
		settings = append(settings, options.Token.DialOptions()...)
	}
	if options.Protocol != nil {
		settings = append(settings, options.Protocol.options()...)
	}
	conn, err := grpc.NewClient(address, settings...)
	guard.conn, dns.conn = conn, conn
	return conn, err
}

// Pause is how long to wait after so many failures in a row, 1 or more. Full jitter: many clients of one broker must not
// come back at once.
func (o Options) Pause(failures int) time.Duration {
	bound := min(o.PauseMax, o.PauseMin<<min(max(failures-1, 0), 20))
	return time.Duration(rand.Int64N(int64(bound) + 1))
}

// A Caller makes calls of one client.
type Caller struct {
	Options
	Channel *Channel
	mu      sync.Mutex
	budget  Budget
}

// NewCaller makes one for a channel.
func NewCaller(options Options, channel *Channel) *Caller {
	return &Caller{Options: options, Channel: channel, budget: NewBudget()}
}

// Method is a method's name on the wire, of "TaskService/GetTask".
func Method(name string) string { return "/penstock.v1." + name }

// Once is for calls that must not be made again when the broker went away under them.
type Once bool

// Call makes a call until it is answered or its time is up: the context's, and at most the client's.
func (c *Caller) Call(ctx context.Context, method string, request, response proto.Message, once Once) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	c.mu.Lock()
	c.budget.OnCall()
	c.mu.Unlock()
	refused := false
	var last error
	var search Search
	route := c.Channel.Route
	for failures := 1; ; failures++ {
		// In a cluster a call does not wait for one broker, for the leader may be another.
		var reached peer.Peer
		began := time.Now()
		turn, err := c.Channel.Invoke(ctx, method, request, response, grpc.WaitForReady(!c.FailFast && !route.InCluster()), grpc.Peer(&reached))
		if status.Code(err) == codes.DeadlineExceeded {
			c.Channel.TimedOut(began)
		}
		wasRefused := refused
		_, refused = RetryAfter(err)
		if wasRefused && !refused {
			c.mu.Lock()
			c.budget.OnTaken()
			c.mu.Unlock()
		}
		away := status.Code(err) == codes.Unavailable
		_, notLeader := NotLeader(err)
		nothingDone := notLeader || away && route.InCluster() && reached.Addr == nil
		if !refused && !away || away && bool(once) && !nothingDone || c.FailFast && (refused || search.TriedAll(route, turn)) {
			return c.explain(err, last)
		}
		last = err
		// Nothing was done when it was refused, so it may be made again whatever it is; but not too often.
		if err := c.wait(ctx, failures, err, refused); err != nil {
			return c.explain(err, last)
		}
	}
}

// wait pauses before a repetition, as the broker asked and the budget allows.
func (c *Caller) wait(ctx context.Context, failures int, err error, refused bool) error {
	asked, _ := RetryAfter(err)
	pause := asked + c.Pause(failures)
	if !refused {
		pause = c.Channel.Route.Pause(pause, time.Now())
	}
	for {
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < pause && refused {
			return err // its answer is better than none
		}
		timer := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			timer.Stop()
			return status.FromContextError(ctx.Err()).Err()
		case <-timer.C:
		}
		if !refused {
			return nil
		}
		c.mu.Lock()
		ok := c.budget.Take(time.Now())
		pause = c.budget.UntilNext()
		c.mu.Unlock()
		if ok {
			return nil
		}
	}
}

// explain puts into an error where the broker was looked for, and why it was not found.
func (c *Caller) explain(err, last error) error {
	if err == nil {
		return nil
	}
	return Explain(c.Options, err, last)
}

// Explain says of an error that the broker did not answer with, where it was looked for and what came of it. `last` is
// the error before it, which may know more; nil: there is none.
func Explain(options Options, err, last error) error {
	said := status.Convert(err)
	switch said.Code() {
	case codes.Unavailable, codes.DeadlineExceeded:
		why := options.Cause(said.Message())
		if last != nil && (why == "" || why == context.DeadlineExceeded.Error()) {
			why = options.Cause(status.Convert(last).Message())
		}
		text := fmt.Sprintf("the broker at %s is not responding", strings.Join(options.Addresses, ", "))
		if len(options.Addresses) > 1 {
			text = "no leader is reachable at " + strings.Join(options.Addresses, ", ")
		}
		if why != "" && why != context.DeadlineExceeded.Error() {
			text += ": " + why
		}
		return status.Error(said.Code(), text)
	}
	return err
}

// Cause takes the words of use out of gRPC's, and says what TLS may have to do with them.
func (o Options) Cause(message string) string {
	message, _, _ = strings.Cut(message, "; transport: received unexpected content-type") // a proxy's HTTP status says more
	for _, before := range []string{"latest balancer error: ", "connection error: desc = ", "transport: ", "Error while dialing: "} {
		if _, after, found := strings.Cut(message, before); found {
			message = after
		}
	}
	message = strings.Trim(message, `"`)
	hungUp := false
	for _, words := range []string{"error reading server preface", "broken pipe", "connection reset by peer"} {
		hungUp = hungUp || strings.Contains(message, words)
	}
	switch {
	case hungUp && o.TLS == nil:
		message += " (the broker may require TLS)"
	case hungUp && len(o.TLS.Certificates) == 0 && o.TLS.GetClientCertificate == nil:
		message += " (the broker may require a client certificate)"
	}
	return message
}

// gRPC distinguishes its own errors from the server's only by their messages.
var endedWithoutStatus = regexp.MustCompile(`RST_STREAM|without sending trailers|unexpected EOF$|received no response message|` +
	`HTTP status code received from server: (2|408|5)|^transport: received unexpected content-type|^malformed header|grpc-status|^$`)

// CallError is the error of a call. Two that gRPC's server gives by itself mean a broker that
// is away for the moment: one that stops cancels what it has no time to answer; and where its connections have nearly used
// up their memory, it resets calls before it has looked at them.
func CallError(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, io.EOF) {
		return status.Error(codes.Unavailable, "the broker ended the stream")
	}
	said := status.Convert(err)
	if said.Code() == codes.Canceled && ctx.Err() == nil {
		return status.Error(codes.Unavailable, "the broker cancelled the call and may be shutting down: "+said.Message())
	}
	if said.Code() == codes.ResourceExhausted && strings.Contains(said.Message(), "ENHANCE_YOUR_CALM") {
		return status.Error(codes.Unavailable, "the broker is temporarily out of memory for requests: "+said.Message())
	}
	// A proxy that loses its broker ends the call without a status.
	reset := strings.HasPrefix(said.Message(), "stream terminated by RST_STREAM") && said.Code() != codes.DeadlineExceeded && ctx.Err() == nil
	if reset || (said.Code() == codes.Internal || said.Code() == codes.Unknown) && endedWithoutStatus.MatchString(said.Message()) {
		return status.Error(codes.Unavailable, cmp.Or(said.Message(), "the call ended without a status"))
	}
	return said.Err()
}

// MessageLimit returns the limit named by an error about an oversized message, or 0.
func MessageLimit(err error) int {
	var size, limit int
	_, numbers, _ := strings.Cut(status.Convert(err).Message(), "larger than max (")
	if _, scanErr := fmt.Sscanf(numbers, "%d vs. %d)", &size, &limit); scanErr != nil || status.Code(err) != codes.ResourceExhausted {
		return 0
	}
	return limit
}

// FailuresAfter is the failure count after a stream that worked. Streams that a proxy keeps ending at once still back off.
func FailuresAfter(failures int, lasted time.Duration) int {
	if lasted >= time.Second {
		return 1
	}
	return min(failures, 5)
}

// IsTokenExpiry reports whether the broker has ended a stream or a wait because its token expired, which is routine.
func IsTokenExpiry(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, ok := detail.(*errdetails.ErrorInfo)
		return ok && info.Reason == "TOKEN_EXPIRED"
	})
}

// RetryAfter is when a broker that refuses for now wants to be asked again. False: it does not refuse, or not for now.
func RetryAfter(err error) (time.Duration, bool) {
	if status.Code(err) != codes.ResourceExhausted {
		return 0, false
	}
	for _, detail := range status.Convert(err).Details() {
		if retry, ok := detail.(*errdetails.RetryInfo); ok {
			return max(retry.RetryDelay.AsDuration(), 0), true
		}
	}
	return 0, false
}
