package spool

import (
	"os"
	"strings"
)

const installationName = "installation"

// readInstallation returns the id of the installation that last accepted this spool's tasks, if any.
func (s *Spool) readInstallation() (string, error) {
	content, err := os.ReadFile(s.path(installationName))
	return strings.ToValidUTF8(strings.TrimSpace(string(content)), "?"), ignoreMissing(err)
}

// recordInstallation only logs its errors, because the broker has already stored the tasks.
func (s *Spool) recordInstallation(id string) {
	if id == "" || s.installation.Swap(id) == id {
		return
	}
	previous, err := s.readInstallation()
	if err == nil && previous != id {
		err = os.WriteFile(s.path(installationName), []byte(id), 0o600)
	}
	if err != nil {
		s.options.Logger.Error("penstock: cannot record the installation of a spool", "spool", s.options.Dir, "reason", err)
	}
}
