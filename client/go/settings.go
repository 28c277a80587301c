package penstock

import (
	"cmp"
	"crypto/tls"
	"strings"
	"time"

	"penstock.internal/penstock/internal/rpc"
	"penstock.internal/penstock/internal/tlsfiles"
)

// An environment is os.Getenv, except for clients and workers of test brokers.
type environment func(name string) string

// connectionOf resolves the connection settings of a client or worker.
func connectionOf(options ClientOptions, getenv environment) (rpc.Options, error) {
	connection := rpc.Options{TLS: options.TLS, Protocol: &rpc.ProtocolCheck{}, PauseMin: 50 * time.Millisecond, PauseMax: 5 * time.Second}
	field, endpoint := "Endpoint", options.Endpoint
	if endpoint == "" {
		field = "PENSTOCK_ENDPOINT"
		endpoint = cmp.Or(getenv(field), "127.0.0.1:7420")
	}
	var err error
	if connection.Addresses, err = rpc.ReadAddresses(endpoint); err != nil {
		return rpc.Options{}, invalid(field, "%v", err)
	}
	if connection.TLS == nil {
		if connection.TLS, err = tlsFromEnvironment(getenv); err != nil {
			return rpc.Options{}, err
		}
	}
	if connection.Token, err = findToken(options, getenv); err != nil {
		return rpc.Options{}, err
	}
	mode := strings.ToLower(getenv("PENSTOCK_TLS"))
	connection.AllowPlaintext = mode == "0" || mode == "false"
	for _, address := range connection.Addresses {
		if err := connection.CheckPlaintext(address); err != nil {
			return rpc.Options{}, invalid(field, "%v", err)
		}
	}
	return connection, nil
}

// tlsFromEnvironment returns nil for plain text.
func tlsFromEnvironment(getenv environment) (*tls.Config, error) {
	ca, certificate, key := getenv("PENSTOCK_TLS_CA"), getenv("PENSTOCK_TLS_CERT"), getenv("PENSTOCK_TLS_KEY")
	serverName := getenv("PENSTOCK_TLS_SERVER_NAME")
	switch mode := getenv("PENSTOCK_TLS"); strings.ToLower(mode) {
	case "1", "true":
	case "0", "false":
		return nil, nil
	case "":
		if ca+certificate+key+serverName == "" {
			return nil, nil
		}
	default:
		return nil, invalid("PENSTOCK_TLS", "must be 1, true, 0 or false, got %q", mode)
	}
	config, err := loadTLS(ca, certificate, key, "PENSTOCK_TLS_CA", "PENSTOCK_TLS_CERT and PENSTOCK_TLS_KEY")
	if err == nil {
		config.ServerName = serverName
	}
	return config, err
}

// LoadTLS reads PEM files: the CA of the broker's certificate (empty: the system's roots), and a client certificate with
// its key (empty: none). Clients and workers reread the files at each reconnect.
func LoadTLS(authority, certificate, key string) (*tls.Config, error) {
	return loadTLS(authority, certificate, key, "the CA file", "the certificate and its key")
}

func loadTLS(ca, certificate, key, caField, pairField string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if (certificate == "") != (key == "") {
		return nil, invalid(pairField, "set both or neither")
	}
	if ca != "" {
		if err := tlsfiles.SetCA(config, ca); err != nil {
			return nil, invalidBecause(caField, err)
		}
	}
	if certificate != "" {
		if err := tlsfiles.SetCertificate(config, certificate, key); err != nil {
			return nil, invalidBecause(pairField, err)
		}
	}
	return config, nil
}
