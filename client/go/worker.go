package penstock

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/metrics"
	"penstock.internal/penstock/internal/output"
	"penstock.internal/penstock/internal/rpc"
	"penstock.internal/penstock/internal/session"
)

// WorkerOptions of a worker.
type WorkerOptions struct {
	// Queues that tasks are taken from. They need not exist. Default: the queues of the worker's Definitions.
	Queues []string
	// Concurrency is how many tasks run at once. Default: 100.
	Concurrency int
	// Endpoint, TLS, Token, TokenFile and TokenSource are as in ClientOptions.
	Endpoint    string
	TLS         *tls.Config
	Token       Token
	TokenFile   string
	TokenSource TokenSource
	// Name is shown to operators. Default: the program's name @ the machine's.
	Name string
	// Version of the program, shown to operators.
	Version string
	// Release names this version of the code. A workflow whose first step the worker stores continues only on workers of
	// this release. Default: PENSTOCK_RELEASE, or none.
	Release string
	// Retiring takes only the tasks that are pinned to Release. Default: PENSTOCK_RETIRING.
	Retiring bool
	// Labels are what this worker is or has, for instance "gpu": "yes". Tasks may ask for them; see WorkerLabels.
	Labels map[string]string
	// Prefetch is how many tasks the worker takes beyond its free slots, so that a slot need not wait for the broker.
	// Default: as many as slots, at most 64, and more while tasks are short. By default a task that has not started
	// after a second goes back to the broker; with an explicit number the worker keeps its tasks.
	Prefetch int
	// Lease is how long the broker waits for a silent worker before others get its tasks. Default: 30 s. The worker
	// renews it by itself, however long handlers run.
	Lease time.Duration
	// DrainGrace is how long running handlers may take to end when the worker stops. Then their contexts are cancelled,
	// and their tasks are handed back when they return, or after another second. Default: 25 s.
	DrainGrace time.Duration
	// Logger is told of connections, and of every failed attempt. Default: slog.Default().
	Logger *slog.Logger
	// MaxStuck is how many stuck handlers get a replacement slot. A handler is stuck if it is still running a second after
	// its attempt timed out. With one more, the worker drains and ends with ErrStuck. Default: Concurrency.
	MaxStuck int
	// HealthAddress is the host:port on which the worker serves HealthHandler while it runs. Default: none.
	HealthAddress string
	// Hooks are called when the worker starts and stops, and when attempts fail.
	Hooks Hooks
	// EnqueueMiddleware wraps Task.Enqueue, Task.EnqueueTask and each child of Call and Map, the first one outermost.
	EnqueueMiddleware []EnqueueMiddleware
}

// NoPrefetch for WorkerOptions.Prefetch takes a task only when a slot is free.
const NoPrefetch = -1

const defaultConcurrency = 100

// A Worker takes tasks from queues and runs their handlers. Register those with Handle, then call Run, or Start and Stop.
//
// It outlives cuts and restarts of the broker: handlers go on, and their outcomes are told when the broker is back.
type Worker struct {
	options    WorkerOptions
	token      func() Token // not in options, where package fmt would print it
	connection rpc.Options
	route      *rpc.Route
	drain      context.Context // ends when the worker starts to drain
	onDrain    context.CancelFunc
	handlers   map[string]*handler
	middleware []Middleware
	queues     []string // of its Definitions
	periodic   []NewSchedule
	starting   sync.Mutex // held during Start
	mistake    error      // of a registration; Start tells it
	start      time.Time
	base       context.Context // of all handlers
	slots      int             // the concurrency, which Metrics may read during Start
	stopHealth func()          // closes HealthAddress
	backend    bridge.Backend  // serves the steps in penstocktest

	wake chan struct{} // there may be something to tell

	mu        sync.Mutex
	core      *session.Core             // nil: not started
	keeper    *time.Timer               // wakes the keeper
	wakesAt   time.Duration             // when that timer fires
	changed   chan struct{}             // closed when somebody who waits is to look again; nil: nobody waits
	attempts  []metrics.Attempts        // sorted by type
	steps     *rpc.Caller               // nil until the first durable step, output item or cost report
	senders   map[string]*output.Sender // by queue
	welcomes  int
	connected bool
	inSession bool // the broker may have a session for this worker
	leaving   bool // only the goodbye remains; it is sent on each stream until the session has ended
	asked     bool // to drain, by an operator
	refused   error
	failure   error // why the start failed, or the worker stopped itself
	hooks     int   // failure hooks that are running
	stuck     int   // handlers, as last logged
	stopAsked bool  // Stop was called
	stopping  bool
	forced    bool               // Stop skips its waits
	startup   *startup           // nil unless OnStart is running
	closing   context.CancelFunc // ends the connection
	calling   bool               // a goroutine was called to work and has not come yet
	idle      []chan struct{}    // goroutines that wait to be called, the last one first
	over      bool               // they are not called any more
	ended     chan struct{}      // the worker has stopped
	parts     sync.WaitGroup     // keeper, connection and periodic tasks

	lastDeadHook chan struct{} // closed when the hook of the last task from the broker has returned
}

// NewWorker makes a worker. What is wrong with its options Start and Run tell.
func NewWorker(options WorkerOptions) *Worker {
	token := options.Token
	options.Token = ""
	drain, onDrain := context.WithCancel(context.Background())
	return &Worker{
		options: options, token: func() Token { return token }, handlers: map[string]*handler{}, start: time.Now(),
		wake: make(chan struct{}, 1), ended: make(chan struct{}), senders: map[string]*output.Sender{},
		slots: orDefault(options.Concurrency, defaultConcurrency), stopHealth: func() {}, drain: drain, onDrain: onDrain,
	}
}

// Use wraps all handlers in middleware, the first one outermost. It panics once the worker has started.
func (w *Worker) Use(middleware ...Middleware) {
	w.mustNotHaveStarted("Use")
	w.middleware = append(w.middleware, middleware...)
}

func (w *Worker) register(taskType string, made *handler) {
	w.mustNotHaveStarted("Handle")
	if w.handlers[taskType] != nil && w.mistake == nil {
		w.mistake = invalid("types", "%s has two handlers", taskType)
	}
	w.handlers[taskType] = made
}

func (w *Worker) mustNotHaveStarted(call string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.core != nil || w.startup != nil {
		panic("penstock: " + call + " was called after the worker had started")
	}
}

func orDefault[T comparable](value, otherwise T) T {
	var zero T
	if value == zero {
		return otherwise
	}
	return value
}

// prepare checks the options and fills in what they leave out.
func (w *Worker) prepare() (session.Options, error) {
	o := &w.options
	o.Concurrency = orDefault(o.Concurrency, defaultConcurrency)
	o.MaxStuck = orDefault(o.MaxStuck, o.Concurrency)
	if len(o.Queues) == 0 {
		o.Queues = w.queues
	}
	o.Lease = orDefault(o.Lease, 30*time.Second)
	o.DrainGrace = orDefault(o.DrainGrace, 25*time.Second)
	o.Logger = orDefault(o.Logger, slog.Default())
	if o.Name == "" {
		host, _ := os.Hostname() // a machine without a name is one all the same
		o.Name = filepath.Base(os.Args[0]) + "@" + host
	}
	switch {
	case w.mistake != nil:
		return session.Options{}, w.mistake
	case len(o.Queues) == 0:
		return session.Options{}, invalid("Queues", "must list at least one queue")
	case len(w.handlers) == 0:
		return session.Options{}, invalid("types", "the worker has no handler; register one with penstock.Handle")
	case o.Concurrency < 1 || o.Concurrency > 10_000:
		return session.Options{}, invalid("Concurrency", "must be 1 to 10,000, got %d", o.Concurrency)
	case o.Prefetch < NoPrefetch || o.Prefetch > 64:
		return session.Options{}, invalid("Prefetch", "must be NoPrefetch or 1 to 64, got %d", o.Prefetch)
	case o.MaxStuck < NoStuck:
		return session.Options{}, invalid("MaxStuck", "must be NoStuck or positive, got %d", o.MaxStuck)
	case o.DrainGrace < 0:
		return session.Options{}, invalid("DrainGrace", "must not be negative")
	}
	for _, name := range o.Queues {
		if err := checkName("Queues", name, 256); err != nil {
			return session.Options{}, err
		}
	}
	for key, value := range o.Labels {
		if err := errors.Join(checkName("Labels", key, 64), checkName("Labels", value, 64)); err != nil {
			return session.Options{}, err
		}
	}
	types := map[string]session.TypeOptions{}
	largest := 0
	for name, handler := range w.handlers {
		if err := checkName("type", name, 256); err != nil {
			return session.Options{}, err
		}
		options := handler.options
		atOnce := orDefault(options.MaxConcurrency, o.Concurrency)
		if options.MaxConcurrency < 0 || options.MaxConcurrency > o.Concurrency {
			return session.Options{}, invalid("MaxConcurrency", "for type %s, must be 1 to the worker's concurrency (%d), got %d", name, o.Concurrency, options.MaxConcurrency)
		}
		if handler.batch != nil {
			options.BatchSize = orDefault(options.BatchSize, atOnce)
			options.BatchWait = orDefault(options.BatchWait, 10*time.Millisecond)
			if options.BatchSize < 1 || options.BatchSize > atOnce {
				return session.Options{}, invalid("MaxSize", "for type %s, must be 1 to its concurrency (%d), got %d", name, atOnce, options.BatchSize)
			}
			if options.BatchWait < 0 || options.BatchWait > 10*time.Second {
				return session.Options{}, invalid("MaxWait", "for type %s, must be at most 10 s, got %v", name, options.BatchWait)
			}
			largest = max(largest, options.BatchSize)
		}
		types[name] = options
	}
	prefetch, most := o.Prefetch, o.Prefetch
	switch o.Prefetch {
	case 0:
		prefetch = max(min(o.Concurrency, 64), largest)
		most = max(prefetch, 1000-o.Concurrency)
	case NoPrefetch:
		prefetch, most = 0, 0
	}
	return session.Options{
		Concurrency: o.Concurrency, Prefetch: prefetch, PrefetchMax: most, KeepPrefetched: o.Prefetch != 0,
		Lease: o.Lease, Types: types, OnFailure: w.onFailure, OnSettled: w.onSettled, OnGiveUp: w.abortReports, OnDrain: w.onDrain,
	}, w.checkPeriodic()
}

// ErrInterrupted is returned by Run after a second signal.
var ErrInterrupted = errors.New("penstock: a second signal interrupted the graceful shutdown")

// Run runs tasks until the context ends, or until SIGTERM or SIGINT. Then it waits up to DrainGrace for running handlers,
// and returns. A second signal cancels them, and Run returns ErrInterrupted without waiting. Run also fails if an option is
// invalid, the broker rejects the worker before its first session, or too many handlers are stuck.
func (w *Worker) Run(ctx context.Context) error {
	signals, result := make(chan os.Signal, 2), make(chan error, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	log := orDefault(w.options.Logger, slog.Default())
	go func() { result <- w.runUntilDone(ctx) }()
	select {
	case err := <-result:
		return err
	case got := <-signals:
		log.Info("penstock: draining; send a second signal to stop immediately", "signal", got.String(), "running", w.Running())
		cancel()
	}
	select {
	case err := <-result:
		return err
	case <-signals:
		w.mu.Lock()
		defer w.mu.Unlock()
		w.forced = true
		w.notify()
		return ErrInterrupted
	}
}

func (w *Worker) runUntilDone(ctx context.Context) error {
	if err := w.Start(ctx); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		w.Stop()
	case <-w.ended:
	}
	return w.Wait()
}

// A startup lets Drain and Stop reach a worker whose OnStart hook is running.
type startup struct {
	cancel context.CancelFunc
	drain  bool
}

// Start begins to work, in the background. The context gives handlers its values; its end does not stop the worker. An
// error says that an option is wrong, or that Hooks.OnStart failed. After Stop, Start does nothing.
func (w *Worker) Start(ctx context.Context) error { return w.startWith(ctx, os.Getenv) }

func (w *Worker) startWith(ctx context.Context, getenv environment) error {
	w.starting.Lock()
	defer w.starting.Unlock()
	if w.core != nil {
		return fmt.Errorf("penstock: the worker has already been started; create a new one")
	}
	w.mu.Lock()
	if w.stopAsked {
		defer w.mu.Unlock()
		return w.failure
	}
	if w.failure != nil { // the previous start has failed
		w.failure, w.ended = nil, make(chan struct{})
	}
	w.mu.Unlock()
	err := w.launch(ctx, getenv)
	if err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.failure = err
		close(w.ended)
	}
	return err
}

func (w *Worker) launch(ctx context.Context, getenv environment) error {
	options, err := w.prepare()
	if err != nil {
		return err
	}
	if err := w.options.resolveRelease(getenv); err != nil {
		return err
	}
	settings := ClientOptions{
		Endpoint: w.options.Endpoint, TLS: w.options.TLS, Token: w.token(), TokenFile: w.options.TokenFile, TokenSource: w.options.TokenSource,
		Logger: w.options.Logger,
	}
	connection, err := connectionOf(settings, getenv)
	if err != nil {
		return err
	}
	connection.PauseMin, connection.PauseMax = 100*time.Millisecond, 10*time.Second
	if err := w.serveHealth(); err != nil {
		return err
	}
	hookContext, cancelHook := context.WithCancel(ctx)
	pending := &startup{cancel: cancelHook}
	w.mu.Lock()
	w.startup = pending
	if w.stopAsked {
		cancelHook()
	}
	w.mu.Unlock()
	err = w.onStart(hookContext)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.startup = nil
	if err != nil {
		cancelHook()
		w.stopHealth()
		return err
	}
	go func() { <-w.ended; cancelHook() }()
	w.connection, w.route = connection, rpc.NewRoute(connection.Addresses)
	w.base = context.WithoutCancel(ctx)
	options.OnEnd = w.countAttempts()
	w.core = session.New(options)
	if pending.drain || w.stopAsked {
		w.core.Drain()
	}
	closing, cancel := context.WithCancel(context.Background())
	w.closing = cancel
	w.keeper = time.NewTimer(0)
	w.parts.Add(2)
	go w.keep(closing)
	w.parts.Go(func() { connection.Token.KeepFresh(closing) })
	go func() {
		w.declarePeriodic(closing, settings, getenv)
		w.connect(closing)
	}()
	return nil
}

// Wait returns when the worker has stopped: after Stop, after an operator drained it, or with the reason why it cannot
// continue. After a failed start, it returns that error.
func (w *Worker) Wait() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for awaited := (chan struct{})(nil); awaited != w.ended; { // a new start replaces the channel of a failed one
		awaited = w.ended
		w.mu.Unlock()
		<-awaited
		w.mu.Lock()
	}
	return orDefault(w.refused, w.failure)
}

// fail drains the worker and makes Wait return the error. Under the lock.
func (w *Worker) fail(err error) {
	if w.failure == nil && !w.stopping {
		w.failure = err
		w.options.Logger.Error(err.Error())
		w.core.Drain()
		go w.Stop()
	}
}

// Running is the number of handlers that run.
func (w *Worker) Running() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.core == nil {
		return 0
	}
	return w.core.Running()
}

// Drain takes no more tasks, and returns at once. Running handlers finish, but a durable one is released before
// its next Step.
func (w *Worker) Drain() {
	w.mu.Lock()
	if w.startup != nil {
		w.startup.drain = true
	}
	w.mu.Unlock()
	w.tell(func(core *session.Core) { core.Drain() })
}

const (
	// Handlers that were cancelled get this long before their tasks are handed back.
	afterCancel = time.Second
	// At the end: for the last outcomes to be acknowledged (the broker may be away), and for the goodbye to be answered.
	flushTime   = 5 * time.Second
	goodbyeTime = 2 * time.Second
)

// Stop takes no more tasks, waits for the handlers that run, at most for DrainGrace, and returns when the broker has all
// outcomes. Calling it again waits for the same. A worker that is stopped before its start never takes a task.
func (w *Worker) Stop() {
	w.mu.Lock()
	w.stopAsked = true
	if w.startup != nil {
		w.startup.cancel()
	}
	w.mu.Unlock()
	w.starting.Lock() // waits for a concurrent Start
	w.mu.Lock()
	w.starting.Unlock()
	if w.core == nil {
		if !w.stopping && w.failure == nil {
			close(w.ended)
		}
		w.stopping = true
		w.mu.Unlock()
		return
	}
	if w.stopping {
		w.mu.Unlock()
		<-w.ended
		return
	}
	w.stopping = true
	w.core.Drain()
	w.signal()
	log := w.options.Logger
	graceEnd := time.Now().Add(w.options.DrainGrace)
	drained := func() bool { return w.core.Running() == 0 || w.failure != nil && w.core.Running() == w.core.Stuck() }
	if !w.waitUntil(w.options.DrainGrace, drained) {
		cancels := w.core.CancelRunning()
		log.Warn("penstock: the drain grace period expired; cancelling handlers", "running", len(cancels))
		w.cancel(cancels)
		w.waitUntil(afterCancel, drained)
		w.core.HandBackRunning()
		w.signal()
	}
	// The broker may be away: its restart is no reason to run again what is done.
	if !w.waitUntil(flushTime, func() bool { return w.core.Unconfirmed() == 0 || w.refused != nil }) {
		log.Warn("penstock: the broker did not confirm the last outcomes; their tasks may run again", "outcomes", w.core.Unconfirmed())
	}
	w.leaving = true
	w.signal()
	w.waitUntil(goodbyeTime, func() bool { return !w.inSession })
	if !w.waitUntil(max(time.Until(graceEnd), afterCancel), func() bool { return w.hooks == 0 }) {
		log.Warn("penstock: stopping while hooks are still running", "hooks", w.hooks)
	}
	w.over = true
	for _, idle := range w.idle {
		close(idle)
	}
	w.idle = nil
	w.mu.Unlock()
	w.closing()
	w.parts.Wait()
	w.closeStepCaller()
	defer close(w.ended)
	defer w.stopHealth()
	w.onStop(w.base)
}

// waitUntil waits for a condition, under the lock, which it gives away meanwhile.
func (w *Worker) waitUntil(most time.Duration, done func() bool) bool {
	timer := time.NewTimer(most)
	defer timer.Stop()
	for !done() {
		if w.forced {
			return false
		}
		if w.changed == nil {
			w.changed = make(chan struct{})
		}
		changed := w.changed
		w.mu.Unlock()
		over := false
		select {
		case <-changed:
		case <-timer.C:
			over = true
		}
		w.mu.Lock()
		if over {
			return done()
		}
	}
	return true
}

// notify lets those look again who wait. Under the lock.
func (w *Worker) notify() {
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}

func (w *Worker) types() []string { return slices.Sorted(maps.Keys(w.handlers)) }

// Draining says that the worker takes no more tasks.
func (w *Worker) Draining() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.core != nil && w.core.Draining()
}
