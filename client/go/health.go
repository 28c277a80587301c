package penstock

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"penstock.internal/penstock/internal/metrics"
)

// NoStuck for WorkerOptions.MaxStuck stops the worker at the first stuck handler.
const NoStuck = -1

// ErrStuck ends a worker with more than WorkerOptions.MaxStuck stuck handlers, or in which all slots of a type with
// MaxConcurrency are stuck. Go cannot stop a goroutine, so the program should exit and be restarted.
var ErrStuck = errors.New("penstock: too many handlers are stuck")

// checkStuck enforces MaxStuck and MaxConcurrency. Under the lock.
func (w *Worker) checkStuck() {
	stuck, limit := w.core.Stuck(), max(w.options.MaxStuck, 0)
	if stuck > limit {
		w.fail(fmt.Errorf("%w: %d still running after the run timeout, and MaxStuck is %d; make handlers return when their context ends, and restart the process", ErrStuck, stuck, limit))
	} else if taskType := w.core.StuckType(); taskType != "" {
		w.fail(fmt.Errorf("%w: all that the MaxConcurrency of type %s allows are still running after their timeout; make handlers return when their context ends, and restart the process", ErrStuck, taskType))
	} else if stuck > w.stuck {
		w.options.Logger.Warn("penstock: a handler is stuck after its run timeout; its slot was replaced", "stuck", stuck, "max_stuck", limit)
	}
	w.stuck = stuck
}

// Health is a snapshot of a worker's state.
type Health struct {
	Live      bool `json:"live"` // the worker has neither stopped nor failed
	Connected bool `json:"connected"`
	Draining  bool `json:"draining"`
	Running   int  `json:"running"` // handlers, without the stuck ones
	Stuck     int  `json:"stuck"`
}

// Health returns the worker's current state.
func (w *Worker) Health() Health {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.healthLocked()
}

func (w *Worker) healthLocked() Health {
	if w.core == nil {
		return Health{Live: !w.stopAsked && w.failure == nil}
	}
	return Health{
		Live: !w.over && w.failure == nil && w.refused == nil, Connected: w.connected, Draining: w.core.Draining(),
		Running: w.core.Running() - w.core.Stuck(), Stuck: w.core.Stuck(),
	}
}

// HealthHandler serves Health as JSON with status 200 or 503. /healthz succeeds while the worker is live, even if the
// broker is down. /readyz also requires that it is connected and not draining. /metrics serves Metrics.
func (w *Worker) HealthHandler() http.Handler {
	probe := func(ok func(Health) bool) http.HandlerFunc {
		return func(response http.ResponseWriter, _ *http.Request) {
			health := w.Health()
			response.Header().Set("Content-Type", "application/json")
			if !ok(health) {
				response.WriteHeader(http.StatusServiceUnavailable)
			}
			_ = json.NewEncoder(response).Encode(health) // fails only if the prober has disconnected
		}
	}
	mux := http.NewServeMux()
	mux.Handle("/healthz", probe(func(h Health) bool { return h.Live }))
	mux.Handle("/readyz", probe(func(h Health) bool { return h.Live && h.Connected && !h.Draining }))
	mux.HandleFunc("/metrics", func(response http.ResponseWriter, _ *http.Request) {
		response.Header().Set("Content-Type", metrics.ContentType)
		_, _ = io.WriteString(response, w.Metrics()) // fails only if the scraper has disconnected
	})
	return mux
}

const healthTimeout = 10 * time.Second

// serveHealth listens on HealthAddress, if that is set, until stopHealth is called.
func (w *Worker) serveHealth() error {
	if w.options.HealthAddress == "" {
		return nil
	}
	listener, err := net.Listen("tcp", w.options.HealthAddress)
	if err != nil {
		return invalid("HealthAddress", "must be a free host:port, such as 127.0.0.1:7424: %v", err)
	}
	log, done := w.options.Logger, make(chan struct{})
	server := &http.Server{
		Handler: w.HealthHandler(), ReadTimeout: healthTimeout, WriteTimeout: healthTimeout,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	go func() {
		defer close(done)
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Error("penstock: the health port failed", "error", err)
		}
	}()
	w.stopHealth = func() {
		if err := server.Close(); err != nil {
			log.Warn("penstock: cannot close the health port", "error", err)
		}
		<-done
	}
	log.Info("penstock: serving /healthz, /readyz and /metrics", "address", listener.Addr().String())
	return nil
}
