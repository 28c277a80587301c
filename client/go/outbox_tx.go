package penstock

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
)

// A Dialect selects the placeholders and quotes of the INSERT that EnqueueIn runs.
type Dialect int

// The databases that penstock-relay supports. MySQL includes MariaDB.
const (
	Postgres Dialect = iota + 1
	MySQL
	SQLite
)

// A Tx is an open database transaction for EnqueueIn. Use SQLTx or PgxTx, or fill it in for another driver.
type Tx struct {
	Dialect Dialect
	Table   string // NAME or SCHEMA.NAME; default: penstock_outbox
	Exec    func(ctx context.Context, statement string, args ...any) error
}

// SQLTx adapts a *sql.Tx. Commit is never called; requiring it excludes *sql.DB, which would insert outside the transaction.
func SQLTx(tx interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	Commit() error
}, dialect Dialect) Tx {
	return Tx{Dialect: dialect, Exec: withoutResult(tx.ExecContext)}
}

// PgxTx adapts a pgx.Tx. Like SQLTx, it does not accept a pool.
func PgxTx[CommandTag any](tx interface {
	Exec(context.Context, string, ...any) (CommandTag, error)
	Commit(context.Context) error
}) Tx {
	return Tx{Dialect: Postgres, Exec: withoutResult(tx.Exec)}
}

func withoutResult[T any](run func(context.Context, string, ...any) (T, error)) func(context.Context, string, ...any) error {
	return func(ctx context.Context, statement string, args ...any) error {
		_, err := run(ctx, statement, args...)
		return err
	}
}

var outboxTable = regexp.MustCompile(`^([A-Za-z_]\w{0,62}\.)?[A-Za-z_]\w{0,55}$`)

// An outboxInsert writes rows to the outbox table of a valid Tx.
type outboxInsert struct {
	Tx
	prefix string // of each statement
}

type outboxRow struct {
	uid, queue, taskType string
	payload              []byte
	options              string // because without prepared statements pgx sends []byte as bytea
}

const (
	outboxColumns       = 5
	sqliteParametersMax = 999 // before version 3.32
)

func (tx Tx) insert() (outboxInsert, error) {
	table, quote := cmp.Or(tx.Table, "penstock_outbox"), `"`
	switch {
	case !outboxTable.MatchString(table):
		return outboxInsert{}, invalid("Table", "must be [SCHEMA.]NAME, of letters, digits and underscores, with at most 56 in NAME, got %q", table)
	case tx.Exec == nil:
		return outboxInsert{}, invalid("Exec", "is required; create the Tx with SQLTx or PgxTx")
	case tx.Dialect == MySQL:
		quote = "`"
	case tx.Dialect != SQLite && tx.Dialect != Postgres:
		return outboxInsert{}, invalid("Dialect", "must be Postgres, MySQL or SQLite, got %d", tx.Dialect)
	}
	name := quote + strings.ReplaceAll(table, ".", quote+"."+quote) + quote
	return outboxInsert{tx, "INSERT INTO " + name + " (uid, queue, type, payload, options) VALUES "}, nil
}

// run inserts rows in order, with statements that stay within the limits on parameters and packets.
func (o outboxInsert) run(ctx context.Context, rows []outboxRow) error {
	rowsMax := batchTasksMax
	if o.Dialect == SQLite {
		rowsMax = sqliteParametersMax / outboxColumns
	}
	for len(rows) > 0 {
		var args []any
		count, bytes := 0, 0
		for _, row := range rows[:min(len(rows), rowsMax)] {
			bytes += len(row.uid) + len(row.queue) + len(row.taskType) + len(row.payload) + len(row.options)
			if count > 0 && bytes > batchBytesMax {
				break
			}
			if row.payload == nil {
				row.payload = []byte{} // drivers store nil as NULL
			}
			args, count = append(args, row.uid, row.queue, row.taskType, row.payload, row.options), count+1
		}
		if err := o.Exec(ctx, o.statement(count), args...); err != nil {
			return err
		}
		rows = rows[count:]
	}
	return nil
}

func (o outboxInsert) statement(rows int) string {
	values := make([]string, rows)
	for i := range values {
		values[i] = "(?, ?, ?, ?, ?)"
		if n := i * outboxColumns; o.Dialect == Postgres {
			values[i] = fmt.Sprintf("($%d, $%d, $%d, $%d, $%d)", n+1, n+2, n+3, n+4, n+5)
		}
	}
	return o.prefix + strings.Join(values, ", ")
}
