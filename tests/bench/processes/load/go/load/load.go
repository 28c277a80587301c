// Package load implements the commands of a load program (../../../README.md).
package load

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const payloadBytes = 256

// Main runs the role on the command line. A worker returns once it has started, and passes each payload to record.
func Main(produce func(address string) error, work func(address string, record func(payload []byte)) error) {
	if len(os.Args) != 3 || os.Args[1] != "produce" && os.Args[1] != "work" {
		log.Fatalf("usage: %s produce|work PORT", os.Args[0])
	}
	address := "127.0.0.1:" + os.Args[2]
	var err error
	if os.Args[1] == "produce" {
		err = produce(address)
	} else {
		var started records
		if err = work(address, started.add); err == nil {
			err = serve(started.respond)
		}
	}
	if err != nil {
		log.Fatal(err)
	}
}

// Go's monotonic clock cannot be compared between processes.
func nowMicros() int64 { return time.Now().UnixMicro() }

func serve(respond func(command string) (string, error)) error {
	fmt.Println("ready")
	commands := bufio.NewScanner(os.Stdin)
	for commands.Scan() {
		response, err := respond(commands.Text())
		if err != nil {
			return err
		}
		fmt.Println(response)
	}
	return commands.Err()
}

// Produce responds to a producer's commands. A payload is valid until enqueue returns.
func Produce(enqueue func(payload []byte) error) error {
	random := make([]byte, 1<<18)
	rand.Read(random)
	padding := base64.RawURLEncoding.AppendEncode(nil, random)
	var payload []byte
	return serve(func(command string) (string, error) {
		var first, duration, interval, count int64
		if _, err := fmt.Sscan(command, &first, &duration, &interval); err != nil {
			return "", err
		}
		for start := nowMicros(); count == 0 || nowMicros() < start+duration; count++ {
			if interval > 0 {
				time.Sleep(time.Until(time.UnixMicro(start + count*interval)))
			}
			payload = fmt.Appendf(payload[:0], "%d %d|", first+count, nowMicros())
			offset := (first + count) * 7919 % int64(len(padding)-payloadBytes)
			payload = append(payload, padding[offset:][:payloadBytes-len(payload)]...)
			if err := enqueue(payload); err != nil {
				return "", err
			}
		}
		return strconv.FormatInt(count, 10), nil
	})
}

type records struct {
	mu    sync.Mutex
	lines []string
}

func (r *records) add(payload []byte) {
	header, _, _ := bytes.Cut(payload, []byte("|"))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, fmt.Sprintf("%s %d", header, nowMicros()))
}

func (r *records) respond(command string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if command == "count" {
		return strconv.Itoa(len(r.lines)), nil
	}
	taken := strings.Join(r.lines, " ")
	r.lines = nil
	return taken, nil
}
