package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// cpuTime is what a process and its children have used of the processors, as Linux counts it.
func cpuTime(pid int) time.Duration {
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is right
	ticks := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // it has ended
		}
		_, rest, _ := strings.Cut(string(text), ") ")
		fields := strings.Fields(rest)
		number := func(i int) int {
			value, _ := strconv.Atoi(fields[i]) // always a number
			return value
		}
		switch {
		case filepath.Base(filepath.Dir(file)) == strconv.Itoa(pid):
			ticks += number(11) + number(12) + number(13) + number(14) // its own, and of children that have ended
		case fields[1] == strconv.Itoa(pid) && pid != os.Getpid(): // the servers are children of this process
			ticks += number(11) + number(12)
		}
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}
