package main

import (
	"bufio"
	"bytes"
	"log"
	"net"
	"strconv"
)

type redisConnection struct {
	net.Conn
	replies  *bufio.Reader
	commands []byte
}

func dialRedis() *redisConnection {
	connection := must(net.Dial("tcp", *address))
	return &redisConnection{Conn: connection, replies: bufio.NewReader(connection)}
}

func (c *redisConnection) add(words ...string) {
	c.addHeader('*', len(words))
	for _, word := range words {
		c.addHeader('$', len(word))
		c.commands = append(append(c.commands, word...), "\r\n"...)
	}
}

func (c *redisConnection) addHeader(kind byte, length int) {
	c.commands = append(strconv.AppendInt(append(c.commands, kind), int64(length), 10), "\r\n"...)
}

func (c *redisConnection) flush() {
	must(c.Write(c.commands))
	c.commands = c.commands[:0]
}

// line reads that many lines of replies, and returns the last.
func (c *redisConnection) line(count int) (line []byte) {
	for range count {
		if line = bytes.TrimSpace(must(c.replies.ReadSlice('\n'))); line[0] == '-' {
			log.Fatalf("redis: %s", line)
		}
	}
	return line
}

type redisItem struct{ key, value string }

func startRedis(l *load) {
	pending := make(chan redisItem, 100_000)
	go writeRedis(pending)
	for _, s := range l.streams {
		key, reader := strconv.Itoa(s.index), dialRedis()
		go s.write(func(item string) { pending <- redisItem{key, item} })
		l.ended.Go(func() { readRedis(reader, key, s) })
	}
}

// writeRedis keeps one pipeline in flight with the items of all streams, as a Penstock worker does.
func writeRedis(pending <-chan redisItem) {
	connection := dialRedis()
	add := func(item redisItem) { connection.add("XADD", item.key, "*", "v", item.value) }
	for first := range pending {
		add(first)
		more := len(pending)
		for range more {
			add(<-pending)
		}
		connection.flush()
		connection.line(2 * (1 + more))
	}
}

func readRedis(connection *redisConnection, key string, s *stream) {
	for last := "0"; !s.isComplete(); {
		connection.add("XREAD", "BLOCK", "0", "STREAMS", key, last)
		connection.flush()
		// The reply is [[key, [[id, [field, value]], ...]]]. An array's header takes one line, and a string two.
		for range must(strconv.Atoi(string(connection.line(5)[1:]))) {
			last = string(connection.line(3))
			s.receive(connection.line(5))
		}
	}
}
