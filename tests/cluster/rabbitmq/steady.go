// The service and the worker of steady_load.cc, for a quorum queue, with the same lines on standard input and output.
//
// Both keep a connection to every node and use all of them. So no gap includes the time to notice a dead node and to
// connect to another: what is left is the time that the queue itself takes.

package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	steadyQueue = "steady"
	every       = 5 * time.Millisecond
	shortestGap = 20 * time.Millisecond
	// Longer than most takeovers, so that some handlers run all through one.
	longRun   = 5 * time.Second
	longEvery = 200
	// Three nodes make that about the 32 handlers of Penstock's worker.
	handlersPerNode = 11
	// The shortest that AMQP has.
	heartbeat     = time.Second
	setUpPatience = 3 * time.Second
	// Far longer than an election, after which a node repeats its publishes by itself and stores none twice.
	confirmPatience = 30 * time.Second
	// A channel is stuck if only others get confirms for so long. That happens on a node that was cut off.
	stuckAfter = 3 * time.Second
	// Longer than the minute after which Erlang gives up a silent node, and the queue takes its messages back.
	endPatience = 90 * time.Second
)

type task struct {
	publishes int
	confirmed string // which of the publishes
	// By publish: the connection that delivered it last.
	runs map[string]*amqp.Connection
}

type steady struct {
	unsent chan int

	mu          sync.Mutex
	tasks       []*task
	confirmedAt time.Time
	resumedAt   time.Time // the end of the last gap of more than a second
	calledAt    time.Time
	newestRun   int
	working     int // connections that have had a confirm or a delivery, and are still open

	acknowledged, storedTwice, runAgain, runAgainConnected int
}

// The script counts in CLOCK_BOOTTIME, which Go's library does not offer.
func bootTime() time.Time {
	uptime := strings.Fields(string(must(os.ReadFile("/proc/uptime"))))[0]
	return time.Now().Add(-must(time.ParseDuration(uptime + "s")))
}

// session connects, prepares a channel, and uses it until that fails. It only ever closes the socket, because the
// library's Close waits for an answer, which a paused node does not give.
func session(node string, prepare func(*amqp.Connection, *amqp.Channel) (func() error, error)) error {
	socket, err := net.DialTimeout("tcp", node, heartbeat)
	if err != nil {
		return err
	}
	defer socket.Close()
	// A deadline of the socket would not do: the library moves it with each heartbeat.
	limit := time.AfterFunc(setUpPatience, func() { socket.Close() })
	defer limit.Stop()
	login := []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}
	connection, err := amqp.Open(socket, amqp.Config{SASL: login, Vhost: "/", Locale: "en_US", Heartbeat: heartbeat})
	if err != nil {
		return err
	}
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	use, err := prepare(connection, channel)
	if err != nil {
		return err
	}
	limit.Stop()
	log.Printf("%s: a connection has ended: %v", node, use())
	return nil
}

func stayConnected(node string, prepare func(*amqp.Connection, *amqp.Channel) (func() error, error)) {
	for {
		if err := session(node, prepare); err != nil {
			log.Printf("%s: %v", node, err)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func (s *steady) locked(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

func (s *steady) await(holds func() bool) {
	for done := false; !done; time.Sleep(every) {
		s.locked(func() { done = holds() })
	}
}

// presence counts a connection as working from the first call of works until the call of ends.
func (s *steady) presence() (works, ends func()) {
	var once sync.Once
	counted := 0
	works = func() { once.Do(func() { s.locked(func() { counted = 1; s.working++ }) }) }
	ends = func() { once.Do(func() {}); s.locked(func() { s.working -= counted }) }
	return works, ends
}

func (s *steady) produce(ending <-chan struct{}) {
	for ticks := time.Tick(every); ; {
		select {
		case <-ending:
			return
		case <-ticks:
			var number int
			s.locked(func() {
				number = len(s.tasks)
				s.tasks = append(s.tasks, &task{runs: map[string]*amqp.Connection{}})
			})
			s.unsent <- number
		}
	}
}

// isAnswered waits for a confirm or a refusal, as long as there is hope.
func (s *steady) isAnswered(confirm *amqp.DeferredConfirmation) bool {
	for sent, hopeless := time.Now(), false; !hopeless; {
		select {
		case <-confirm.Done():
			return true
		case <-time.After(time.Second):
		}
		s.locked(func() {
			passedOver := min(s.confirmedAt.Sub(sent), s.confirmedAt.Sub(s.resumedAt))
			hopeless = passedOver > stuckAfter || time.Since(sent) > confirmPatience
		})
	}
	return false
}

// publish hands what is refused or stays unconfirmed back to all connections.
func (s *steady) publish(channel *amqp.Channel, booted time.Time) error {
	works, ends := s.presence()
	defer ends()
	closed := channel.NotifyClose(make(chan *amqp.Error, 1))
	overdue := make(chan struct{}, 1)
	for {
		var number int
		select {
		case err := <-closed:
			return fmt.Errorf("publishing: %v", err)
		case <-overdue:
			return errors.New("a confirm is overdue")
		case number = <-s.unsent:
		}
		// Each publish has an id of its own, which tells a second copy from a second delivery.
		var id string
		s.locked(func() {
			s.tasks[number].publishes++
			id = strconv.Itoa(s.tasks[number].publishes)
		})
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: id, Body: fmt.Appendf(nil, "%-205d", number)}
		confirm, err := channel.PublishWithDeferredConfirm("", steadyQueue, false, false, message)
		if err != nil {
			s.unsent <- number
			return fmt.Errorf("publishing: %w", err)
		}
		go func() {
			if !s.isAnswered(confirm) {
				select {
				case overdue <- struct{}{}:
				default:
				}
			}
			if !confirm.Acked() {
				s.unsent <- number
				return
			}
			works()
			s.locked(func() {
				s.tasks[number].confirmed = id
				s.acknowledged++
				now := time.Now()
				if now.Sub(s.confirmedAt) > shortestGap {
					fmt.Printf("gap %.3f %.3f\n", s.confirmedAt.Sub(booted).Seconds(), now.Sub(booted).Seconds())
				}
				if now.Sub(s.confirmedAt) > time.Second {
					s.resumedAt = now
				}
				s.confirmedAt = now
			})
		}()
	}
}

func (s *steady) work(connection *amqp.Connection, deliveries <-chan amqp.Delivery) error {
	works, ends := s.presence()
	defer ends()
	for delivery := range deliveries {
		works()
		go s.handle(connection, delivery)
	}
	return errors.New("no more deliveries")
}

func (s *steady) handle(connection *amqp.Connection, delivery amqp.Delivery) {
	number := must(strconv.Atoi(strings.TrimSpace(string(delivery.Body))))
	s.locked(func() {
		runs := s.tasks[number].runs
		if before := runs[delivery.MessageId]; before != nil {
			s.runAgain++
			if !before.IsClosed() {
				s.runAgainConnected++
			}
		} else if len(runs) == 1 {
			s.storedTwice++
		}
		runs[delivery.MessageId] = connection
		s.newestRun = max(s.newestRun, number)
		s.calledAt = time.Now()
	})
	if number%longEvery == longEvery-1 {
		time.Sleep(longRun)
	}
	// If the connection is gone, the message comes again and is counted then.
	_ = delivery.Ack(false)
}

// lost is the number of confirmed publishes that no handler has seen so far.
func (s *steady) lost() (count int) {
	for _, task := range s.tasks {
		if task.confirmed != "" && task.runs[task.confirmed] == nil {
			count++
		}
	}
	return count
}

func (s *steady) report(word string) {
	s.locked(func() {
		fmt.Printf("%s sent=%d acknowledged=%d lost=%d stored_twice=%d run_again=%d run_again_connected=%d\n",
			word, len(s.tasks), s.acknowledged, s.lost(), s.storedTwice, s.runAgain, s.runAgainConnected)
	})
}

// runSteady answers the line "whole" like any other, but not before all its connections work.
func runSteady(nodes []string) {
	log.SetFlags(log.Ltime | log.Lmicroseconds)
	must(open(nodes[0]).QueueDeclare(steadyQueue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))
	s, booted := &steady{unsent: make(chan int, 1<<20), newestRun: -1}, bootTime()
	s.confirmedAt, s.resumedAt = time.Now(), time.Now()
	for _, node := range nodes {
		go stayConnected(node, func(_ *amqp.Connection, channel *amqp.Channel) (func() error, error) {
			return func() error { return s.publish(channel, booted) }, channel.Confirm(false)
		})
		go stayConnected(node, func(connection *amqp.Connection, channel *amqp.Channel) (func() error, error) {
			if err := channel.Qos(handlersPerNode, 0, false); err != nil {
				return nil, err
			}
			deliveries, err := channel.Consume(steadyQueue, "", false, false, false, false, nil)
			return func() error { return s.work(connection, deliveries) }, err
		})
	}
	ending := make(chan struct{})
	go s.produce(ending)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "whole" {
			s.await(func() bool { return s.working == 2*len(nodes) })
		}
		var first int
		s.locked(func() { first = len(s.tasks) })
		s.await(func() bool { return s.newestRun >= first })
		s.report("flows")
	}
	ending <- struct{}{}
	ended := time.Now()
	s.await(func() bool {
		done := time.Since(s.calledAt) > longRun+time.Second && s.acknowledged == len(s.tasks) && s.lost() == 0
		return done || time.Since(ended) > endPatience
	})
	s.report("end")
}
