// Package penstocktest gives tests a broker of their own, which keeps all in memory and whose clock they move: a year of
// schedules and retries takes a second. Tests without a broker use NewQueue or NewAttempt.
package penstocktest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
	"penstock.internal/penstock/internal/testport"
)

// Options of a broker.
type Options struct {
	// Program is the penstock-broker to start. Default: what PENSTOCK_BROKER_PROGRAM says, else the one in PATH.
	Program string
	// Arguments for it beside --dev, as `penstock-broker --help` names them: "--still-clock", for instance.
	Arguments []string
	// Log gets what the broker logs. Default: the test's output, or nobody.
	Log io.Writer
}

// A Broker runs until its test ends, or until Close.
type Broker struct {
	// Endpoint is for penstock.ClientOptions and penstock.WorkerOptions.
	Endpoint string

	tb      testing.TB // nil: there is none
	command *exec.Cmd
	input   io.Closer // the broker ends with it, and so with this process
	control *grpc.ClientConn
	release func() error // frees the reserved port; nil if there is none
	close   sync.Once
	ended   error
}

// Start starts a broker for a test, and ends it with the test.
//
//	broker := penstocktest.Start(t)
//	client := broker.Client()
//	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"mail"}})
func Start(tb testing.TB, options ...Options) *Broker {
	tb.Helper()
	var chosen Options
	if len(options) > 0 {
		chosen = options[0]
	}
	if chosen.Log == nil {
		chosen.Log = tb.Output()
	}
	broker, err := Launch(chosen)
	if err != nil {
		tb.Fatal(err)
	}
	broker.tb = tb
	tb.Cleanup(func() {
		if err := broker.Close(); err != nil {
			tb.Error(err)
		}
	})
	return broker
}

// Launch starts a broker outside of a test, in TestMain for instance. Close ends it.
func Launch(options Options) (*Broker, error) {
	setsAddress := func(argument string) bool {
		return strings.HasPrefix(argument, "--grpc.address") || strings.HasPrefix(argument, "--config")
	}
	if slices.ContainsFunc(options.Arguments, setsAddress) {
		return launch(options)
	}
	// Without a reservation, another process could take the port between Stop and Restart.
	address, release, err := testport.Reserve()
	if err != nil {
		return nil, fmt.Errorf("penstocktest: cannot reserve a port: %w", err)
	}
	options.Arguments = append([]string{"--grpc.address", address}, options.Arguments...)
	broker, err := launch(options)
	if err != nil {
		return nil, errors.Join(err, release())
	}
	broker.release = release
	return broker, nil
}

func launch(options Options) (*Broker, error) {
	program := options.Program
	if program == "" {
		program = os.Getenv("PENSTOCK_BROKER_PROGRAM")
	}
	if program == "" {
		program = "penstock-broker"
	}
	path, err := exec.LookPath(program)
	if err != nil {
		return nil, fmt.Errorf("penstocktest: cannot find the broker executable: %w; set PENSTOCK_BROKER_PROGRAM to the path of penstock-broker, or add it to PATH", err)
	}
	command := exec.Command(path, append([]string{"--dev", "--until-input-ends"}, options.Arguments...)...)
	command.Stderr = options.Log
	input, err := command.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("penstocktest: %w", err)
	}
	output, err := command.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("penstocktest: %w", err)
	}
	if err := command.Start(); err != nil {
		return nil, fmt.Errorf("penstocktest: %w", err)
	}
	broker := &Broker{command: command, input: input}
	said := map[string]string{}
	for lines := bufio.NewScanner(output); len(said) < 2 && lines.Scan(); {
		name, value, _ := strings.Cut(lines.Text(), "=")
		said[name] = value
	}
	broker.Endpoint = said["PENSTOCK_ENDPOINT"]
	if said["PENSTOCK_DEV_ENDPOINT"] == "" {
		return nil, errors.Join(fmt.Errorf("penstocktest: %s failed to start; see its log", path), broker.Close())
	}
	broker.control, err = rpc.Dial(rpc.Options{PauseMin: time.Millisecond, PauseMax: time.Second}, said["PENSTOCK_DEV_ENDPOINT"], false)
	if err != nil {
		return nil, errors.Join(err, broker.Close())
	}
	return broker, nil
}

// Close ends the broker.
func (b *Broker) Close() error {
	b.close.Do(func() {
		if b.control != nil {
			b.ended = b.control.Close()
		}
		b.ended = errors.Join(b.ended, b.input.Close(), b.command.Wait())
		if b.release != nil {
			b.ended = errors.Join(b.ended, b.release())
		}
	})
	return b.ended
}

// getenv hides the user's connection variables. Only a broker with an access file needs a token.
func (b *Broker) getenv(name string) string {
	if name == "PENSTOCK_ENDPOINT" {
		return b.Endpoint
	}
	guarded := slices.ContainsFunc(b.command.Args, func(argument string) bool { return strings.HasPrefix(argument, "--access") })
	if guarded && strings.HasPrefix(name, "PENSTOCK_TOKEN") {
		return os.Getenv(name)
	}
	return ""
}

// Client makes a client of the broker, which is closed with the test. It ignores the PENSTOCK_* connection variables,
// except for a token that the broker requires, and panics outside of a test.
func (b *Broker) Client() *penstock.Client {
	b.tb.Helper()
	client, err := library.Connect(b.getenv)
	if err != nil {
		b.tb.Fatal(err)
	}
	b.tb.Cleanup(func() { _ = client.Close() })
	return client
}

// Work starts a worker, and stops it with the test. The worker ignores the same variables as Client, and its
// default endpoint is this broker.
func (b *Broker) Work(worker *penstock.Worker) {
	b.tb.Helper()
	if err := library.Start(worker, b.getenv); err != nil {
		b.tb.Fatal(err)
	}
	b.tb.Cleanup(worker.Stop)
}

// Advance moves the broker's clock, and returns its time: delayed tasks and retries become due, schedules tick, tasks
// expire. Leases, run timeouts and the deadlines of calls go on counting real time.
func (b *Broker) Advance(by time.Duration) time.Time {
	response := &pb.AdvanceClockResponse{}
	b.steer("AdvanceClock", &pb.AdvanceClockRequest{By: durationpb.New(by)}, response)
	return response.Time.AsTime()
}

// Now is the broker's time.
func (b *Broker) Now() time.Time { return b.Advance(0) }

// Stop takes the broker away as if its machine had been switched off; what it acknowledged is kept.
func (b *Broker) Stop() { b.steer("StopBroker", &pb.StopBrokerRequest{}, &pb.StopBrokerResponse{}) }

// Restart brings it back on the same address.
func (b *Broker) Restart() {
	b.steer("StartBroker", &pb.StartBrokerRequest{}, &pb.StartBrokerResponse{})
}

func (b *Broker) steer(method string, request, response proto.Message) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	err := b.control.Invoke(ctx, rpc.Method("DevService/"+method), request, response, grpc.WaitForReady(true))
	if err == nil {
		return
	}
	err = fmt.Errorf("penstocktest: %s: %w", method, err)
	if b.tb == nil {
		panic(err)
	}
	b.tb.Helper()
	b.tb.Fatal(err)
}
