// Package penstock hands tasks to a Penstock broker, and runs them.
//
// A service makes a [Client], and enqueues tasks with payloads of its own types:
//
//	client, err := penstock.NewClient(penstock.ClientOptions{})
//	id, err := client.Enqueue(ctx, "mail", "mail.welcome", Welcome{To: "ada@example.org"}, penstock.Delay(time.Minute))
//	receipt, err := penstock.Result[Receipt](ctx, client, id)
//
// A [Worker] runs them with functions of the same types:
//
//	worker := penstock.NewWorker(penstock.WorkerOptions{Queues: []string{"mail"}})
//	penstock.Handle(worker, "mail.welcome", func(ctx context.Context, task *penstock.Task, in Welcome) (Receipt, error) {
//		...
//	})
//	err := worker.Run(ctx) // until SIGTERM
//
// [Define] declares a task's queue, type, options and Go types once for both sides. README.md links to the guides, and
// package penstocktest has helpers for tests.
package penstock
