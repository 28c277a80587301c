// Exercises an SQS endpoint with the AWS SDK for Go, which verifies the checksums of message bodies.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect[T comparable](got, want T) {
	if got != want {
		log.Panicf("got %v, want %v", got, want)
	}
}

func receive(ctx context.Context, client *sqs.Client, url *string) []types.Message {
	return must(client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
		QueueUrl: url, MaxNumberOfMessages: 10, WaitTimeSeconds: 20, VisibilityTimeout: 3600,
		MessageAttributeNames:       []string{"All"},
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	})).Messages
}

func standardQueue(ctx context.Context, client *sqs.Client) {
	const body, binary = "<a b=\"c\">&+% é 🐟\r\n", "\x00\xff"
	name := aws.String("go-standard")
	_, err := client.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: name})
	if !errors.As(err, new(*types.QueueDoesNotExist)) {
		log.Panicf("got %v, want QueueDoesNotExist", err)
	}
	url := must(client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: name})).QueueUrl
	sent := must(client.SendMessage(ctx, &sqs.SendMessageInput{
		QueueUrl: url, MessageBody: aws.String(body),
		MessageAttributes: map[string]types.MessageAttributeValue{
			"image": {DataType: aws.String("Binary.png"), BinaryValue: []byte(binary)},
		},
	}))
	message := receive(ctx, client, url)[0]
	must(client.ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{
		QueueUrl: url, ReceiptHandle: message.ReceiptHandle, VisibilityTimeout: 0,
	}))
	message = receive(ctx, client, url)[0]
	expect(*message.MessageId, *sent.MessageId)
	expect(*message.Body, body)
	expect(string(message.MessageAttributes["image"].BinaryValue), binary)
	expect(message.Attributes["ApproximateReceiveCount"], "2")
	must(client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: message.ReceiptHandle}))
}

func fifoQueue(ctx context.Context, client *sqs.Client) {
	url := must(client.CreateQueue(ctx, &sqs.CreateQueueInput{
		QueueName:  aws.String("go-ordered.fifo"),
		Attributes: map[string]string{"FifoQueue": "true", "ContentBasedDeduplication": "true"},
	})).QueueUrl
	sends := sqs.SendMessageBatchInput{QueueUrl: url}
	for i := range 10 {
		id := aws.String(strconv.Itoa(i))
		sends.Entries = append(sends.Entries, types.SendMessageBatchRequestEntry{
			Id: id, MessageBody: id, MessageGroupId: aws.String("group"),
		})
	}
	for range 2 { // The second batch consists of duplicates.
		expect(len(must(client.SendMessageBatch(ctx, &sends)).Successful), 10)
	}
	deletes := sqs.DeleteMessageBatchInput{QueueUrl: url}
	for i, message := range receive(ctx, client, url) {
		expect(*message.Body, strconv.Itoa(i))
		deletes.Entries = append(deletes.Entries, types.DeleteMessageBatchRequestEntry{
			Id: message.MessageId, ReceiptHandle: message.ReceiptHandle,
		})
	}
	expect(len(must(client.DeleteMessageBatch(ctx, &deletes)).Successful), 10)
}

func main() {
	if os.Getenv("AWS_ENDPOINT_URL") == "" {
		log.Fatal("AWS_ENDPOINT_URL is not set; run this program through clients_test.py")
	}
	ctx := context.Background()
	client := sqs.NewFromConfig(must(config.LoadDefaultConfig(ctx)))
	standardQueue(ctx, client)
	fifoQueue(ctx, client)

	queues := 0
	pages := sqs.NewListQueuesPaginator(client, &sqs.ListQueuesInput{
		QueueNamePrefix: aws.String("go-"), MaxResults: aws.Int32(1),
	})
	for pages.HasMorePages() {
		queues += len(must(pages.NextPage(ctx)).QueueUrls)
	}
	expect(queues, 2)
	fmt.Println("passed")
}
