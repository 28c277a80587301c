package penstock

import "time"

// LengthenBackoff makes each backoff of a connected worker outlast the test, unless it is capped.
func (w *Worker) LengthenBackoff() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.connection.PauseMin, w.connection.PauseMax = 1000*time.Hour, 1000*time.Hour
}
