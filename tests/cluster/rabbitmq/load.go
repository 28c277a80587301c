// load NODE enqueue|both N: N messages of 256 bytes go into a quorum queue of RabbitMQ, and with "both" out again, as
// fast as they are confirmed. It prints how many that were in a second.
//
// load NODE,NODE,NODE steady: the load for faults, of steady.go.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	unconfirmed = 4096
	prefetch    = 1000
	ackEvery    = 50
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func open(node string) *amqp.Channel {
	return must(must(amqp.Dial("amqp://guest:guest@" + node)).Channel())
}

func consume(channel *amqp.Channel, queue string, count int) {
	check(channel.Qos(prefetch, 0, false))
	deliveries := must(channel.Consume(queue, "", false, false, false, false, nil))
	for done := 1; done <= count; done++ {
		if delivery := <-deliveries; done%ackEvery == 0 || done == count {
			check(delivery.Ack(true))
		}
	}
}

func main() {
	if os.Args[2] == "steady" {
		runSteady(strings.Split(os.Args[1], ","))
		return
	}
	node, count, queue := os.Args[1], must(strconv.Atoi(os.Args[3])), "rate"
	channel := open(node)
	must(channel.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))
	check(channel.Confirm(false))
	began := time.Now()
	confirms := make(chan *amqp.DeferredConfirmation, unconfirmed)
	go func() {
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 256)}
		for range count {
			confirms <- must(channel.PublishWithDeferredConfirm("", queue, false, false, message))
		}
		close(confirms)
	}()
	var consumer sync.WaitGroup
	if os.Args[2] == "both" {
		consumer.Go(func() { consume(open(node), queue, count) })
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
