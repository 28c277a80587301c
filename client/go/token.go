package penstock

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"penstock.internal/penstock/internal/token"
)

// A Token is what a client or worker shows a broker that has an access file. Printed or logged, it is "[hidden]".
type Token string

const hidden = "[hidden]"

// Format hides the token from package fmt.
func (Token) Format(state fmt.State, _ rune) { _, _ = io.WriteString(state, hidden) }

// MarshalText hides the token from encoding/json and log/slog.
func (Token) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// A TokenSource supplies tokens that expire. Token may fetch a new one each time: a client or worker caches a JWT, and
// renews it in the background after half of its lifetime. Concurrent calls share one invocation, whose context ends after
// 30 s. If no valid token is left, an error fails the waiting calls with ErrUnauthenticated.
type TokenSource interface {
	Token(ctx context.Context) (string, error)
}

// TokenFunc adapts a function to TokenSource.
type TokenFunc func(ctx context.Context) (string, error)

// Token calls the function.
func (f TokenFunc) Token(ctx context.Context) (string, error) { return f(ctx) }

// findToken takes what the options say, or else the environment. Nil: there is no token.
func findToken(options ClientOptions, getenv environment) (*token.Source, error) {
	text, file := options.Token, options.TokenFile
	if options.TokenSource != nil {
		if text != "" || file != "" {
			return nil, invalid("TokenSource", "set only one of Token, TokenFile and TokenSource")
		}
		return token.OfFunction(options.TokenSource.Token, orDefault(options.Logger, slog.Default())), nil
	}
	textField, fileField := "Token", "TokenFile"
	if text != "" && file != "" {
		return nil, invalid(textField, "set Token or TokenFile, not both")
	}
	if text == "" && file == "" {
		textField, fileField = "PENSTOCK_TOKEN", "PENSTOCK_TOKEN_FILE"
		text, file = Token(getenv(textField)), getenv(fileField)
	}
	switch {
	case file != "":
		source, err := token.OfFile(file)
		if err != nil {
			return nil, invalid(fileField, "%v", err)
		}
		return source, nil
	case text != "":
		source, err := token.OfText(string(text))
		if err != nil {
			return nil, invalid(textField, "%v", err)
		}
		return source, nil
	}
	return nil, nil
}
