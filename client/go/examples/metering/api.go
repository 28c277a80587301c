package main

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"regexp"

	"penstock.internal/penstock"
)

var validName = regexp.MustCompile(`^[\w.:-]{1,128}$`)

func newAPI(events store, client *penstock.Client) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /events", func(w http.ResponseWriter, r *http.Request) {
		var e event
		decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4<<10))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&e); err != nil {
			http.Error(w, "invalid event: "+err.Error(), http.StatusBadRequest)
			return
		}
		if !validName.MatchString(e.ID) || !validName.MatchString(e.Account) || e.Units <= 0 {
			http.Error(w, "units must be positive, and id and account must match "+validName.String(), http.StatusBadRequest)
			return
		}
		if err := events.insert(r.Context(), e); err != nil {
			respondWithError(w, err)
			return
		}
		if _, err := client.EnqueueTask(r.Context(), countTask(e.ID)); err != nil {
			slog.Warn("the event is stored and waits for the next sweep", "event", e.ID, "error", err)
		}
		w.WriteHeader(http.StatusAccepted)
	})
	mux.HandleFunc("GET /totals/{account}", func(w http.ResponseWriter, r *http.Request) {
		account := r.PathValue("account")
		if !validName.MatchString(account) {
			http.NotFound(w, r)
			return
		}
		sum, err := events.total(r.Context(), account)
		if err != nil {
			respondWithError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(sum); err != nil {
			slog.Warn("cannot send the response", "error", err)
		}
	})
	return mux
}

func respondWithError(w http.ResponseWriter, err error) {
	if errors.Is(err, errConflict) {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	slog.Error("a query failed", "error", err)
	http.Error(w, "the database is unavailable; retry the request", http.StatusServiceUnavailable)
}
