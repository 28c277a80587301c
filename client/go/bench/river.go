package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"penstock.internal/penstock/internal/testport"
)

type theirs struct {
	pool   *pgxpool.Pool
	client *river.Client[pgx.Tx] // only inserts
	pid    int
	most   int // workers
}

func (t *theirs) server() int { return t.pid }

// Kind names the job.
func (payload) Kind() string { return "bench" }

// A tuning has River's settings.
type tuning struct {
	connections, workers int
	// notify is FetchCooldown of the client that inserts: it wakes workers at most so often. 0: River's 100 ms.
	notify time.Duration
}

func (t tuning) String() string {
	return fmt.Sprintf("%d connections, %d workers", t.connections, t.workers)
}

// nobody is who PostgreSQL runs as if we are root, which it refuses.
const nobody = 65534

func startPostgres(ctx context.Context, programs, folder string, connections int) (*pgxpool.Pool, *exec.Cmd, error) {
	data := filepath.Join(folder, "postgres")
	if err := os.Mkdir(data, 0o700); err != nil {
		return nil, nil, err
	}
	as := &syscall.SysProcAttr{}
	if os.Getuid() == 0 {
		as.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := os.Chown(data, nobody, nobody); err != nil {
			return nil, nil, err
		}
		if err := os.Chmod(folder, 0o755); err != nil {
			return nil, nil, err
		}
	}
	initialise := exec.Command(filepath.Join(programs, "initdb"), "-D", data, "-U", "bench", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
	initialise.SysProcAttr, initialise.Dir = as, data
	if text, err := initialise.CombinedOutput(); err != nil {
		return nil, nil, fmt.Errorf("initdb: %w\n%s", err, text)
	}
	syscall.Sync() // once is quicker than initdb's for each file
	address, release, err := testport.Reserve()
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = release() }()
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	server := exec.Command(filepath.Join(programs, "postgres"), "-D", data, "-p", port, "-c", "listen_addresses=127.0.0.1",
		"-c", "unix_socket_directories=", "-c", "shared_buffers=1GB", "-c", "max_connections=200", "-c", "max_wal_size=4GB", "-c", "log_min_messages=panic")
	server.SysProcAttr, server.Dir, server.Stderr = as, data, os.Stderr
	if err := server.Start(); err != nil {
		return nil, nil, err
	}
	config, err := pgxpool.ParseConfig(fmt.Sprintf("postgres://bench@%s/postgres?pool_max_conns=%d", address, connections))
	if err != nil {
		return nil, nil, err
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, nil, err
	}
	for begin := time.Now(); pool.Ping(ctx) != nil; time.Sleep(20 * time.Millisecond) {
		if time.Since(begin) > time.Minute {
			return nil, nil, fmt.Errorf("PostgreSQL does not answer")
		}
	}
	return pool, server, nil
}

func startRiver(ctx context.Context, programs, folder string, with tuning) (queue, func(), error) {
	pool, server, err := startPostgres(ctx, programs, folder, with.connections)
	if err != nil {
		return nil, nil, err
	}
	migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Logger: quiet})
	if err != nil {
		return nil, nil, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, nil, err
	}
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{FetchCooldown: with.notify, Logger: quiet})
	return &theirs{pool, client, server.Process.Pid, with.workers}, func() {
		pool.Close()
		end(server)
	}, err
}

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

func (t *theirs) enqueue(ctx context.Context, at time.Time) error {
	_, err := t.client.Insert(ctx, payload{at.UnixNano()}, nil)
	return err
}

func (t *theirs) enqueueMany(ctx context.Context, count int) error {
	jobs := make([]river.InsertManyParams, count)
	for i := range jobs {
		jobs[i].Args = payload{time.Now().UnixNano()}
	}
	_, err := t.client.InsertManyFast(ctx, jobs)
	return err
}

func (t *theirs) work(started func(at time.Time)) (func(), error) {
	// A table that was just filled has no statistics for the planner yet.
	if _, err := t.pool.Exec(context.Background(), "VACUUM ANALYZE river_job"); err != nil {
		return nil, err
	}
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(_ context.Context, job *river.Job[payload]) error {
		started(time.Unix(0, job.Args.At))
		return nil
	}))
	// As River's own benchmark has it.
	client, err := river.NewClient(riverpgxv5.New(t.pool), &river.Config{
		FetchCooldown: 2 * time.Millisecond, FetchPollInterval: 20 * time.Millisecond, Logger: quiet,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: t.most}}, Workers: workers,
	})
	if err != nil {
		return nil, err
	}
	ctx := context.Background()
	return func() {
		if err := client.Stop(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "river:", err)
		}
	}, client.Start(ctx)
}

func (t *theirs) completed(ctx context.Context) (count int, err error) {
	err = t.pool.QueryRow(ctx, "SELECT count(*) FROM river_job WHERE state = 'completed'").Scan(&count)
	return count, err
}
