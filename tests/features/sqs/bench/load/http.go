package main

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net/http"
	"strings"
)

const idHeader = "\r\nAmz-Sdk-Invocation-Id: "

func randomBase64(size int) string {
	data := make([]byte, size)
	must(rand.Read(data))
	return base64.StdEncoding.EncodeToString(data)
}

// rotate prepares enough different requests that the store cannot compress their payloads as repetitions.
func rotate(build func() []byte) func() []byte {
	requests := make([][]byte, 64)
	for i := range requests {
		requests[i] = build()
	}
	next := 0
	return func() []byte {
		next++
		return requests[next%len(requests)]
	}
}

func post(path, headers, body string) []byte {
	const format = "POST %s HTTP/1.1\r\nHost: 127.0.0.1:%d\r\n%s\r\nContent-Length: %d\r\n\r\n%s"
	return fmt.Appendf(nil, format, path, *port, headers, len(body), body)
}

func (c connection) roundTrip(request []byte) []byte {
	if *sdkIDs {
		_, id, _ := bytes.Cut(request, []byte(idHeader))
		copy(id, rand.Text())
	}
	must(c.socket.Write(request))
	response := must(http.ReadResponse(c.reader, nil))
	var body bytes.Buffer
	body.Grow(int(response.ContentLength) + bytes.MinRead)
	must(io.Copy(&body, response.Body))
	if response.StatusCode != http.StatusOK || bytes.Contains(body.Bytes(), []byte(`"SenderFault"`)) {
		log.Fatalf("%s: %s", response.Status, body.Bytes())
	}
	return body.Bytes()
}

func sqsRequest(action, fields string) []byte {
	headers := "Content-Type: application/x-amz-json-1.0\r\nX-Amz-Target: AmazonSQS." + action
	if *sdkIDs {
		headers += idHeader + rand.Text()
	}
	return post("/", headers, `{"QueueUrl":"`+*queueURL+`",`+fields+"}")
}

// sqsEntries uses the action's batch form if the batch size is above one. The values are escaped already.
func sqsEntries(action, field string, values []string) []byte {
	if *batch == 1 {
		return sqsRequest(action, fmt.Sprintf(`"%s":"%s"`, field, values[0]))
	}
	entries := make([]string, len(values))
	for i, value := range values {
		entries[i] = fmt.Sprintf(`{"Id":"%d","%s":"%s"}`, i, field, value)
	}
	return sqsRequest(action+"Batch", `"Entries":[`+strings.Join(entries, ",")+"]")
}

func receiptsIn(response []byte) (receipts []string) {
	for _, rest := range bytes.Split(response, []byte(`"ReceiptHandle"`))[1:] {
		receipts = append(receipts, string(bytes.SplitN(rest, []byte(`"`), 3)[1]))
	}
	return receipts
}

// sqsCycle sends a batch, then receives and deletes as many messages.
func sqsCycle(c connection, _ int) func() int {
	receives := make([][]byte, *batch)
	for i := range *batch {
		receives[i] = sqsRequest("ReceiveMessage", fmt.Sprintf(`"MaxNumberOfMessages":%d`, i+1))
	}
	send := rotate(func() []byte {
		bodies := make([]string, *batch)
		for i := range bodies {
			bodies[i] = randomBase64(payloadBytes)[:payloadBytes]
		}
		return sqsEntries("SendMessage", "MessageBody", bodies)
	})
	return func() int {
		c.roundTrip(send())
		for missing := *batch; missing > 0; {
			if receipts := receiptsIn(c.roundTrip(receives[missing-1])); len(receipts) > 0 {
				c.roundTrip(sqsEntries("DeleteMessage", "ReceiptHandle", receipts))
				missing -= len(receipts)
			}
		}
		return *batch
	}
}

// sqsIdlePoll varies the first wait, so that the polls expire at different times like those of independent consumers.
func sqsIdlePoll(c connection, number int) func() int {
	seconds := number%20 + 1
	return func() int {
		c.roundTrip(sqsRequest("ReceiveMessage", fmt.Sprintf(`"WaitTimeSeconds":%d`, seconds)))
		seconds = 20
		return 1
	}
}
