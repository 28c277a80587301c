// Testreport runs the `go test -json` command in its arguments. It prints the output of failed tests and a SKIPPED line
// for each skipped test. Its exit status is 1 if the command failed, and 5 if no test was selected.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
)

const noTestsSelected = 5

type event struct{ Action, Package, Test, Output string }

func main() {
	command := exec.Command(os.Args[1], os.Args[2:]...)
	command.Stderr = os.Stderr
	events, err := command.Output()
	selected := report(events, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "go test:", err)
		os.Exit(1)
	}
	if selected == 0 {
		os.Exit(noTestsSelected)
	}
}

// report summarizes the events and returns the number of tests among them.
func report(events []byte, out io.Writer) int {
	counts := map[string]int{}
	output := map[string]string{} // of tests that have neither passed nor been skipped
	for line := range bytes.Lines(events) {
		var e event
		if json.Unmarshal(line, &e) != nil {
			e.Output = string(line)
		}
		if e.Test == "" {
			if e.Output != "PASS\n" && !strings.Contains(e.Output, "no test") {
				fmt.Fprint(out, e.Output)
			}
			continue
		}
		id := "go/" + path.Base(e.Package) + "/" + e.Test
		counts[e.Action]++
		switch e.Action {
		case "output":
			output[id] += e.Output
		case "skip":
			fmt.Fprintf(out, "SKIPPED: %s: %s\n", id, skipReason(output[id]))
			delete(output, id)
		case "pass":
			delete(output, id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(output)) {
		fmt.Fprint(out, output[id])
	}
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", counts["pass"], counts["fail"], counts["skip"])
	return counts["run"]
}

// skipReason returns the last line that a test logged.
func skipReason(output string) string {
	reason := "no reason given"
	for line := range strings.Lines(output) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "=== ") && !strings.HasPrefix(line, "--- ") {
			reason = line
		}
	}
	return reason
}
