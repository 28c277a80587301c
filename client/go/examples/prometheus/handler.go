// Package example shows how to serve a worker's metrics together with those of the Prometheus client library.
package example

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"penstock.internal/penstock"
)

// MetricsHandler replaces promhttp.Handler.
func MetricsHandler(worker *penstock.Worker) http.Handler {
	gatherer := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		parser := expfmt.NewTextParser(model.LegacyValidation)
		families, err := parser.TextToMetricFamilies(strings.NewReader(worker.Metrics()))
		return slices.Collect(maps.Values(families)), err
	})
	return promhttp.HandlerFor(prometheus.Gatherers{prometheus.DefaultGatherer, gatherer}, promhttp.HandlerOpts{})
}
