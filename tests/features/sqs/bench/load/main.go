// Generates the load of ../targets.py. It shares the CPU with the server, so it uses raw connections and no SDK.
// Each connection has one request in flight. Any error ends the program.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"log"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

var (
	port        = flag.Int("port", 0, "connect to this port of 127.0.0.1")
	connections = flag.Int("connections", 32, "open this many connections")
	duration    = flag.Duration("duration", 10*time.Second, "run for this long")
	batch       = flag.Int("batch", 1, "put this many messages in an SQS request")
	queueURL    = flag.String("queue-url", "", "use this SQS queue")
	sdkIDs      = flag.Bool("invocation-ids", false, "give each SQS request an invocation id, as SDKs do")
)

const payloadBytes = 256

// A workload prepares a connection. The function that it returns runs one iteration and counts its messages.
type workload func(c connection, number int) func() int

var workloads = map[string]workload{"sqs": sqsCycle, "poll": sqsIdlePoll, "redis": redisList}

type connection struct {
	socket net.Conn
	reader *bufio.Reader
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	flag.Parse()
	prepare, known := workloads[flag.Arg(0)]
	if !known || *port == 0 {
		log.Fatal("usage: load -port PORT [OPTION...] sqs|poll|redis")
	}
	iterations := make([]func() int, *connections)
	for number := range iterations {
		socket := must(net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", *port)))
		iterations[number] = prepare(connection{socket, bufio.NewReader(socket)}, number)
	}
	var count atomic.Int64
	var group sync.WaitGroup
	start := time.Now()
	for _, iterate := range iterations {
		group.Go(func() {
			for time.Since(start) < *duration {
				count.Add(int64(iterate()))
			}
		})
	}
	group.Wait()
	fmt.Println(count.Load(), time.Since(start).Seconds())
}
