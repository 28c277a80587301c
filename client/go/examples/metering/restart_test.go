package main

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"penstock.internal/penstock/penstocktest"
)

// TestMain lets the test binary act as the service.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && commands[os.Args[1]] != nil {
		main()
		return
	}
	m.Run()
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

type system struct {
	t         *testing.T
	broker    *penstocktest.Broker
	directory string
	db        *sql.DB
	api       string
	sent      int64
	want      [3]struct{ events, units int64 } // by account
}

func (s *system) command(program string, arguments ...string) *exec.Cmd {
	command := exec.Command(program, arguments...)
	command.Stderr = s.t.Output()
	return command
}

func (s *system) postgres(action string) string {
	return strings.TrimSpace(string(must(s.command("../../../../tests/support/postgres", action, s.directory).Output())))
}

func (s *system) start(role string) (process *exec.Cmd, url string) {
	process = s.command(os.Args[0], role)
	log := &strings.Builder{}
	process.Stderr = io.MultiWriter(process.Stderr, log)
	output := must(process.StdoutPipe())
	check(process.Start())
	s.t.Cleanup(func() {
		if process.ProcessState == nil {
			s.kill(process)
		}
		if strings.Contains(log.String(), "[warning ") {
			s.t.Errorf("the %s logged a warning", role)
		}
	})
	must(fmt.Fscanf(output, "listening on %s\n", &url))
	return process, url
}

func (s *system) kill(process *exec.Cmd) {
	check(process.Process.Kill())
	s.t.Log(process.Args[1], process.Wait())
}

// until polls a condition. Its deadline only ends a hang, so that the cleanup runs.
func (s *system) until(what string, condition func() bool) {
	for deadline := time.Now().Add(3 * time.Minute); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatal("timed out waiting for ", what)
		}
	}
}

// untilQuery also advances the broker's clock, to skip backoffs and the wait for the sweep.
func (s *system) untilQuery(query string) {
	s.until(query, func() (holds bool) {
		if err := s.db.QueryRow(query).Scan(&holds); err != nil {
			s.t.Log(err) // a connection from before the restart
		}
		s.broker.Advance(2 * time.Second)
		return holds
	})
}

func statusOf(response *http.Response, err error) int {
	check(must(response, err).Body.Close())
	return response.StatusCode
}

func (s *system) post(body string) int {
	return statusOf(http.Post(s.api+"/events", "application/json", strings.NewReader(body)))
}

// send posts new events, each twice. Their units are too large for a float64.
func (s *system) send() {
	for range 40 {
		s.sent++
		account, units := s.sent%3, 1<<53+s.sent
		body := fmt.Sprintf(`{"id": "e%d", "account": "a%d", "units": %d}`, s.sent, account, units)
		for range 2 {
			s.until("an accepted event", func() bool { return s.post(body) == http.StatusAccepted })
		}
		s.want[account].events++
		s.want[account].units += units
	}
}

// blockBatch returns once a batch is in flight. It waits for the returned transaction's row locks.
func (s *system) blockBatch() *sql.Tx {
	lock := must(s.db.Begin())
	must(lock.Exec(`SELECT FROM totals FOR UPDATE`))
	s.sent++
	s.want[0].events++
	s.want[0].units++
	s.until("an accepted event", func() bool {
		return s.post(fmt.Sprintf(`{"id": "e%d", "account": "a0", "units": 1}`, s.sent)) == http.StatusAccepted
	})
	s.untilQuery(`SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)`)
	return lock
}

func (s *system) expectExactTotals(after string) {
	s.untilQuery(`SELECT bool_and(counted) FROM events`)
	client := s.broker.Client()
	s.until("the redeliveries", func() bool {
		stats := must(client.Queues().Get(s.t.Context(), "usage")).Stats
		if stats.Retryable > 0 {
			s.broker.Advance(time.Minute)
		}
		return stats.Available+stats.Running+stats.Retryable == 0
	})
	for account, want := range s.want {
		var got struct{ Events, Units int64 }
		response := must(http.Get(fmt.Sprintf("%s/totals/a%d", s.api, account)))
		check(json.NewDecoder(response.Body).Decode(&got))
		check(response.Body.Close())
		if got.Events != want.events || got.Units != want.units {
			s.t.Fatalf("after %s, account %d has %v, want %v", after, account, got, want)
		}
	}
}

func TestTotalsStayExactThroughRestarts(t *testing.T) {
	s := &system{t: t, broker: penstocktest.Start(t), directory: t.TempDir()}
	t.Cleanup(func() { s.postgres("stop") })
	t.Setenv("DATABASE_URL", s.postgres("start")+"?sslmode=disable")
	t.Setenv("PENSTOCK_ENDPOINT", s.broker.Endpoint)
	t.Setenv("PENSTOCK_TLS", "0")
	t.Setenv("LISTEN_ADDRESS", "127.0.0.1:0")
	s.db = must(sql.Open("postgres", os.Getenv("DATABASE_URL")))
	s.db.SetMaxIdleConns(0)
	check(s.command(os.Args[0], "migrate").Run())
	var api *exec.Cmd
	api, s.api = s.start("api")
	worker, _ := s.start("worker")
	s.send()
	if s.post(`{"id": "e1", "account": "a1", "units": 5}`) != http.StatusConflict || s.post(`{"id": "x", "unit": 5}`) != http.StatusBadRequest {
		t.Error("a conflicting or invalid event was not rejected")
	}
	s.expectExactTotals("the start")

	// These events are committed but never enqueued.
	lock := s.blockBatch()
	s.broker.Stop()
	s.send()
	s.kill(api)
	check(lock.Rollback())
	s.broker.Restart()
	api, s.api = s.start("api")
	s.expectExactTotals("a broker restart")

	// The killed worker's statement still commits, and its tasks are delivered again.
	lock = s.blockBatch()
	s.kill(worker)
	check(lock.Rollback())
	s.send()
	worker, probe := s.start("worker")
	s.expectExactTotals("a worker crash")

	s.blockBatch()
	s.postgres("restart")
	s.send()
	s.expectExactTotals("a database restart")

	lock = s.blockBatch()
	check(worker.Process.Signal(syscall.SIGTERM))
	s.until("the drain", func() bool { return statusOf(http.Get(probe+"/readyz")) == http.StatusServiceUnavailable })
	check(lock.Rollback())
	check(worker.Wait())
	s.start("worker")
	s.expectExactTotals("a graceful shutdown")
	check(api.Process.Signal(syscall.SIGTERM))
	check(api.Wait())
}
