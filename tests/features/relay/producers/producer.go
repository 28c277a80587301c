// producer DRIVER URL rolls one task back, commits another, and prints its uid. With a third argument, COUNT, it does so with
// that many tasks in one call. Their payloads are their numbers, and the last one has a file.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"iter"
	"os"
	"strconv"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib"

	"penstock.internal/penstock"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func numbered(count int) iter.Seq[penstock.NewTask] {
	return func(yield func(penstock.NewTask) bool) {
		for i := range count {
			task := penstock.NewTask{Queue: "q", Type: "t", Payload: i}
			if i == count-1 {
				task.Options = append(task.Options, penstock.WithFile("é.txt", penstock.FromBytes([]byte("x"))))
			}
			if !yield(task) {
				return
			}
		}
	}
}

func main() {
	ctx, driver, url := context.Background(), os.Args[1], os.Args[2]
	client := must(penstock.NewClient(penstock.ClientOptions{}))
	payload := penstock.Payload{ContentType: "application/octet-stream"}
	for i := range 256 {
		payload.Bytes = append(payload.Bytes, byte(i))
	}
	options := []penstock.TaskOption{penstock.Group("é😀'\\"), penstock.Header("note", "\x00"), penstock.Priority(0)}
	task := penstock.NewTask{Queue: "q", Type: "t", Payload: payload, Options: options}

	enqueue := func(tx penstock.Tx) string { return must(client.EnqueueIn(ctx, tx, task)) }
	if len(os.Args) > 3 {
		enqueue = func(tx penstock.Tx) string {
			return strings.Join(must(client.EnqueueAllIn(ctx, tx, numbered(must(strconv.Atoi(os.Args[3]))))), "\n")
		}
	}

	var uid string
	if driver == "pgx-native" {
		connection := must(pgx.Connect(ctx, url))
		for _, end := range []func(pgx.Tx, context.Context) error{pgx.Tx.Rollback, pgx.Tx.Commit} {
			tx := must(connection.Begin(ctx))
			uid = enqueue(penstock.PgxTx(tx))
			must(0, end(tx, ctx))
		}
	} else {
		db := must(sql.Open(driver, url))
		dialect := map[string]penstock.Dialect{"pgx": penstock.Postgres, "mysql": penstock.MySQL}[driver]
		for _, end := range []func(*sql.Tx) error{(*sql.Tx).Rollback, (*sql.Tx).Commit} {
			tx := must(db.Begin())
			uid = enqueue(penstock.SQLTx(tx, dialect))
			must(0, end(tx))
		}
	}
	fmt.Println(uid)
}
