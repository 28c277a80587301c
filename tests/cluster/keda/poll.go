// Poll queries KEDA's metrics-api scaler once and prints the result as JSON.
// Its argument is the trigger's metadata as a JSON object.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/kedacore/keda/v2/pkg/scalers"
	"github.com/kedacore/keda/v2/pkg/scalers/scalersconfig"
)

func poll(metadata string) error {
	config := scalersconfig.ScalerConfig{GlobalHTTPTimeout: time.Minute}
	if err := json.Unmarshal([]byte(metadata), &config.TriggerMetadata); err != nil {
		return err
	}
	scaler, err := scalers.NewMetricsAPIScaler(&config, nil)
	if err != nil {
		return err
	}
	ctx := context.Background()
	spec := scaler.GetMetricSpecForScaling(ctx)[0].External
	metrics, active, err := scaler.GetMetricsAndActivity(ctx, spec.Metric.Name)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(map[string]any{
		"active": active,
		"value":  metrics[0].Value.Value(),
		"target": spec.Target.AverageValue.Value(),
	})
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: poll METADATA")
	}
	if err := poll(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}
