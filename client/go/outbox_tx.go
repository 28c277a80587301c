package penstock

import (
	"cmp"
	"context"
	"database/sql"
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

func (tx Tx) statement() (string, error) {
	table, quote, placeholders := cmp.Or(tx.Table, "penstock_outbox"), `"`, "?, ?, ?, ?, ?"
	switch {
	case !outboxTable.MatchString(table):
		return "", invalid("Table", "must be [SCHEMA.]NAME, of letters, digits and underscores, with at most 56 in NAME, got %q", table)
	case tx.Exec == nil:
		return "", invalid("Exec", "is required; create the Tx with SQLTx or PgxTx")
	case tx.Dialect == Postgres:
		placeholders = "$1, $2, $3, $4, $5"
	case tx.Dialect == MySQL:
		quote = "`"
	case tx.Dialect != SQLite:
		return "", invalid("Dialect", "must be Postgres, MySQL or SQLite, got %d", tx.Dialect)
	}
	name := quote + strings.ReplaceAll(table, ".", quote+"."+quote) + quote
	return "INSERT INTO " + name + " (uid, queue, type, payload, options) VALUES (" + placeholders + ")", nil
}
