// The Go producer and worker of payloads_test.py, which describes the protocol.
package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"penstock.internal/penstock"
)

type payload[T any] struct {
	Specimen T `json:"specimen"`
}

var (
	client    = must(penstock.NewClient(penstock.ClientOptions{}))
	worker    = penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"go"}})
	producers = map[string]func(queue, notation string) (string, error){}
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func register[T any](kind string, parse func(string) T, show func(T) string) {
	penstock.Handle(worker, kind, func(_ context.Context, _ *penstock.Task, in payload[T]) (string, error) {
		return show(in.Specimen), nil
	})
	producers[kind] = func(queue, notation string) (string, error) {
		return client.Enqueue(context.Background(), queue, kind, payload[T]{parse(notation)})
	}
}

func parseInteger(text string) int64 { return must(strconv.ParseInt(text, 10, 64)) }
func showInteger(value int64) string { return strconv.FormatInt(value, 10) }
func parseFloat(text string) float64 {
	return math.Float64frombits(must(strconv.ParseUint(text, 16, 64)))
}
func showFloat(value float64) string  { return fmt.Sprintf("%016x", math.Float64bits(value)) }
func parseBytes(text string) []byte   { return must(hex.AppendDecode(nil, []byte(text))) }
func parseString(text string) string  { return string(parseBytes(text)) }
func showString(value string) string  { return hex.EncodeToString([]byte(value)) }
func showTime(value time.Time) string { return showInteger(value.UnixMilli()) }
func showList(values []int64) string  { return strings.Trim(fmt.Sprint(values), "[]") }

func parseOptional(text string) *int64 {
	if text == "none" {
		return nil
	}
	value := parseInteger(text)
	return &value
}

func showOptional(value *int64) string {
	if value == nil {
		return "none"
	}
	return showInteger(*value)
}

func parseTime(text string) time.Time {
	numbers := parseList(text)
	return time.UnixMilli(numbers[0]).In(time.FixedZone("", int(numbers[1])*60))
}

func parseDuration(text string) time.Duration { return must(time.ParseDuration(text + "ms")) }
func showDuration(value time.Duration) string { return showInteger(value.Milliseconds()) }

func parseList(text string) (values []int64) {
	for _, word := range strings.Fields(text) {
		values = append(values, parseInteger(word))
	}
	return values
}

func parseMap(text string) map[string]int64 {
	if text == "" {
		return nil
	}
	values := map[string]int64{}
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		values[parseString(key)] = parseInteger(value)
	}
	return values
}

func showMap(values map[string]int64) string {
	var pairs []string
	for key, value := range values {
		pairs = append(pairs, showString(key)+"="+showInteger(value))
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " ")
}

func main() {
	register("integer", parseInteger, showInteger)
	register("optional", parseOptional, showOptional)
	register("float", parseFloat, showFloat)
	register("string", parseString, showString)
	register("bytes", parseBytes, hex.EncodeToString)
	register("time", parseTime, showTime)
	register("duration", parseDuration, showDuration)
	register("list", parseList, showList)
	register("map", parseMap, showMap)
	check(worker.Start(context.Background()))
	defer worker.Stop()

	input, output := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout)
	for input.Scan() {
		var request struct {
			ID                    int
			Kind, Queue, Notation string
		}
		check(json.Unmarshal(input.Bytes(), &request))
		if task, err := producers[request.Kind](request.Queue, request.Notation); err != nil {
			check(output.Encode(map[string]any{"id": request.ID, "error": err.Error()}))
		} else {
			check(output.Encode(map[string]any{"id": request.ID, "ok": task}))
		}
	}
	check(input.Err())
}
