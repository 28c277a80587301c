//go:build !linux

package testport

// Reserve leaves the choice of the port to the server, which could not bind a reserved one on this system.
func Reserve() (address string, release func() error, _ error) {
	return "127.0.0.1:0", func() error { return nil }, nil
}
