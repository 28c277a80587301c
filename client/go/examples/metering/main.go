// Metering accepts usage events over HTTP and aggregates them in batches into exact totals per account.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"penstock.internal/penstock"
)

var commands = map[string]func(context.Context, store) error{"migrate": migrate, "api": runAPI, "worker": runWorker}

func main() {
	slog.SetDefault(slog.New(penstock.LogHandler(slog.NewTextHandler(os.Stderr, nil))))
	if err := run(); err != nil {
		slog.Error(err.Error())
		if errors.Is(err, penstock.ErrStuck) {
			os.Exit(70)
		}
		os.Exit(1)
	}
}

func run() error {
	if len(os.Args) != 2 || commands[os.Args[1]] == nil || os.Getenv("DATABASE_URL") == "" {
		return errors.New("usage: DATABASE_URL=postgresql://... metering migrate|api|worker")
	}
	db, err := sql.Open("postgres", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(10)
	db.SetMaxIdleConns(10)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process
	// The pool is left to the process exit, because Close would wait for the queries of stuck handlers.
	return commands[os.Args[1]](ctx, store{db})
}

func migrate(ctx context.Context, events store) error {
	_, err := events.db.ExecContext(ctx, schema)
	return err
}

func runAPI(ctx context.Context, events store) error {
	// Requests do not wait for a broker that is down, because the sweep catches up.
	client, err := penstock.NewClient(penstock.ClientOptions{FailFast: true, Timeout: 2 * time.Second})
	if err != nil {
		return err
	}
	return errors.Join(serve(ctx, "127.0.0.1:8080", newAPI(events, client)), client.Close())
}

func runWorker(ctx context.Context, events store) error {
	worker := newWorker(events)
	if err := worker.Start(ctx); err != nil {
		return err
	}
	context.AfterFunc(ctx, worker.Stop)
	// The probes stay available until the worker has drained.
	working, stopped := context.WithCancelCause(context.Background())
	go func() { stopped(worker.Wait()) }()
	err := serve(working, "127.0.0.1:8081", worker.HealthHandler())
	worker.Stop()
	return errors.Join(err, worker.Wait())
}

// serve handles requests until the context ends, and then finishes those in flight.
func serve(ctx context.Context, defaultAddress string, handler http.Handler) error {
	listener, err := net.Listen("tcp", cmp.Or(os.Getenv("LISTEN_ADDRESS"), defaultAddress))
	if err != nil {
		return err
	}
	fmt.Printf("listening on http://%s\n", listener.Addr())
	server := &http.Server{Handler: handler, ReadTimeout: 30 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		grace, cancel := context.WithTimeout(context.Background(), 25*time.Second)
		defer cancel()
		return server.Shutdown(grace)
	}
}
