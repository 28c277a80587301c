package penstock

import (
	"fmt"
	"io"

	"penstock.internal/penstock/internal/token"
)

// A Token is what a client or worker shows a broker that has an access file. Printed or logged, it is "[hidden]".
type Token string

const hidden = "[hidden]"

// Format hides the token from package fmt.
func (Token) Format(state fmt.State, _ rune) { _, _ = io.WriteString(state, hidden) }

// MarshalText hides the token from encoding/json and log/slog.
func (Token) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// findToken takes what the options say, or else the environment. Nil: there is no token.
func findToken(text Token, file string, getenv environment) (*token.Source, error) {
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
