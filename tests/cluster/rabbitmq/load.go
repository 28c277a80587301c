// Loads for a quorum queue of RabbitMQ, with publisher confirms and manual acknowledgements.
//
//	load NODES                    as steady_load.cc, with the same input and output
//	load NODES enqueue|both N     N messages of 256 bytes as fast as they are taken; prints how many a second
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	every     = 5 * time.Millisecond
	longRun   = 5 * time.Second
	longEvery = 200
	window    = 4096
)

// A confirm may never come after a change of the leader, so the service connects anew after so long.
const confirmWithin = 5 * time.Second

type link struct {
	*amqp.Channel
	connection *amqp.Connection
}

// open tries the nodes in turn. It gives up on one about as soon as Penstock's clients do.
func open(nodes []string, turn *int, queue string) link {
	for ; ; time.Sleep(50 * time.Millisecond) {
		*turn++
		config := amqp.Config{Heartbeat: 2 * time.Second, Dial: amqp.DefaultDial(time.Second)}
		connection, err := amqp.DialConfig("amqp://guest:guest@"+nodes[*turn%len(nodes)], config)
		if err != nil {
			continue
		}
		channel, err := connection.Channel()
		if err == nil && queue != "" {
			_, err = channel.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
		}
		if err == nil && channel.Confirm(false) == nil {
			return link{channel, connection}
		}
		log.Print(err, connection.Close())
	}
}

func publish(channel link, queue string, body string) (*amqp.DeferredConfirmation, error) {
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "%-256s", body)}
	return channel.PublishWithDeferredConfirm("", queue, false, false, message)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func rate(nodes []string, consumes bool, count int) {
	turn, queue := 0, fmt.Sprint("rate-", os.Getpid())
	channel := open(nodes, &turn, queue)
	began := time.Now()
	confirms := make(chan *amqp.DeferredConfirmation, window)
	go func() {
		for range count {
			confirms <- must(publish(channel, queue, ""))
		}
		close(confirms)
	}()
	var consumer sync.WaitGroup
	if consumes {
		consumer.Go(func() {
			turn-- // the node that leads the queue
			own := open(nodes, &turn, "")
			must(0, own.Qos(1000, 0, false))
			deliveries := must(own.Consume(queue, "", false, false, false, false, nil))
			for done := 1; done <= count; done++ {
				if delivery := <-deliveries; done%50 == 0 || done == count {
					must(0, delivery.Ack(true))
				}
			}
		})
	}
	for confirm := range confirms {
		if !confirm.Wait() {
			log.Fatal("a message was not confirmed")
		}
	}
	consumer.Wait()
	fmt.Println(float64(count) / time.Since(began).Seconds())
	must(channel.QueueDelete(queue, false, false, false))
}

func bootTime() float64 {
	const clockBoottime = 7
	var now syscall.Timespec
	syscall.Syscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	return float64(now.Nano()) / 1e9
}

type steady struct {
	sync.Mutex
	sent, acknowledged, newestRun int
	acknowledgedAt                float64
	runs                          map[int]map[int]int // by number, and by the publication that brought it
}

// produce publishes again what was not confirmed, as a service has to.
func (s *steady) produce(nodes []string, numbers chan int) {
	turn := 0
	channel := open(nodes, &turn, "steady")
	for publication := 0; ; publication++ {
		number := <-numbers
		if channel.IsClosed() {
			channel = open(nodes, &turn, "")
		}
		confirm, err := publish(channel, "steady", fmt.Sprint(number, " ", publication))
		used := channel.connection
		giveUp := time.AfterFunc(confirmWithin, func() { log.Print("no confirm: ", used.CloseDeadline(time.Now())) })
		go func() {
			defer giveUp.Stop()
			if err != nil || !confirm.Wait() {
				numbers <- number
				return
			}
			s.Lock()
			defer s.Unlock()
			now := bootTime()
			if now-s.acknowledgedAt > 0.1 {
				fmt.Printf("gap %.3f %.3f\n", s.acknowledgedAt, now)
			}
			s.acknowledged, s.acknowledgedAt = s.acknowledged+1, now
		}()
	}
}

func (s *steady) work(nodes []string) {
	for turn := 1; ; {
		channel := open(nodes, &turn, "steady")
		if channel.Qos(32, 0, false) != nil {
			continue
		}
		deliveries, err := channel.Consume("steady", "", false, false, false, false, nil)
		if err != nil {
			continue
		}
		for delivery := range deliveries {
			go s.handle(delivery)
		}
	}
}

func (s *steady) handle(delivery amqp.Delivery) {
	var number, publication int
	must(fmt.Sscan(string(delivery.Body), &number, &publication))
	if number%longEvery == 0 {
		time.Sleep(longRun)
	}
	s.Lock()
	if s.runs[number] == nil {
		s.runs[number] = map[int]int{}
	}
	s.runs[number][publication]++
	s.newestRun = max(s.newestRun, number)
	s.Unlock()
	if err := delivery.Ack(false); err != nil {
		log.Print(err) // the message comes again, and is counted
	}
}

func (s *steady) until(limit time.Duration, holds func() bool) {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(every) {
		s.Lock()
		done := holds()
		s.Unlock()
		if done {
			return
		}
	}
}

func runSteady(nodes []string) {
	s := steady{acknowledgedAt: bootTime(), runs: map[int]map[int]int{}}
	numbers, ending := make(chan int, 1<<20), false
	go s.produce(nodes, numbers)
	go s.work(nodes)
	go s.until(24*time.Hour, func() bool {
		if !ending {
			s.sent++
			numbers <- s.sent
		}
		return ending
	})
	for input := bufio.NewScanner(os.Stdin); input.Scan(); fmt.Println("flows") {
		s.Lock()
		before := s.sent
		s.Unlock()
		s.until(time.Hour, func() bool { return s.newestRun > before })
	}
	s.until(2*time.Minute, func() bool { ending = true; return s.acknowledged == s.sent && len(s.runs) == s.sent })
	s.Lock()
	storedTwice, runAgain := 0, 0
	for _, publications := range s.runs {
		storedTwice += min(len(publications)-1, 1)
		for _, runs := range publications {
			runAgain += runs - 1
		}
	}
	fmt.Printf("end sent=%d acknowledged=%d lost=%d stored_twice=%d run_again=%d\n",
		s.sent, s.acknowledged, max(s.acknowledged-len(s.runs), 0), storedTwice, runAgain)
}

func main() {
	nodes := strings.Split(os.Args[1], ",")
	if len(os.Args) == 2 {
		runSteady(nodes)
		return
	}
	rate(nodes, os.Args[2] == "both", must(strconv.Atoi(os.Args[3])))
}
