package rpc

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// CheckPlaintext fails if a connection to the address would send a token to another machine without TLS.
func (o Options) CheckPlaintext(address string) error {
	if o.Token == nil || o.TLS != nil || o.AllowPlaintext || isLoopback(address) {
		return nil
	}
	return fmt.Errorf("refusing to send a token to %s without TLS; set PENSTOCK_TLS=1, or PENSTOCK_TLS=0 if the network encrypts the traffic", address)
}

// isLoopback resolves no names.
func isLoopback(address string) bool {
	if strings.HasPrefix(address, "unix:") || strings.HasPrefix(address, "unix-abstract:") {
		return true
	}
	host, _, err := net.SplitHostPort(strings.TrimPrefix(strings.TrimPrefix(address, "dns:///"), "passthrough:///"))
	if err != nil {
		return false
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback() || ip.Unmap().IsUnspecified()
	}
	return host == "" || strings.EqualFold(host, "localhost")
}
