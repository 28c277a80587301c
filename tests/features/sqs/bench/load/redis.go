package main

import (
	"fmt"
	"log"
	"strings"
	"time"
)

// Redis does not compress its log, so all tasks can have the same payload.
var payload = strings.Repeat("x", payloadBytes)

func redisCommand(words ...string) []byte {
	command := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(word), word)
	}
	return command
}

// redis reports whether the reply is a payload or a positive number.
func (c connection) redis(command []byte) bool {
	must(c.socket.Write(command))
	line := must(c.reader.ReadSlice('\n'))
	if line[0] == '-' {
		log.Fatalf("Redis: %s", line)
	}
	found := line[1] != '-' && line[1] != '0'
	if found && line[0] == '$' {
		must(c.reader.Discard(len(payload) + 2))
	}
	return found
}

// Producers need one command per task and workers two. This bound keeps the producers from building a backlog.
var unfinished = make(chan struct{}, 1000)

// redisList makes half of the connections producers and half workers, and counts the completed tasks.
func redisList(c connection, number int) func() int {
	if number%2 == 0 {
		push := redisCommand("LPUSH", "queue", payload)
		// Workers stop at the end of the run, so a blocked producer must check the time too.
		tick := time.Tick(100 * time.Millisecond)
		return func() int {
			select {
			case unfinished <- struct{}{}:
				c.redis(push)
			case <-tick:
			}
			return 0
		}
	}
	processing := fmt.Sprint("processing-", number)
	take := redisCommand("BLMOVE", "queue", processing, "RIGHT", "LEFT", "0.1")
	complete := redisCommand("LREM", processing, "-1", payload)
	return func() int {
		if !c.redis(take) {
			return 0
		}
		if !c.redis(complete) {
			log.Fatal("Redis lost a task in ", processing)
		}
		<-unfinished
		return 1
	}
}
