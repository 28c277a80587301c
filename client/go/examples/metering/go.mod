module example.com/metering

go 1.25.0

require (
	github.com/lib/pq v1.12.3
	penstock.internal/penstock v0.2.0
)

require (
	golang.org/x/net v0.26.0 // indirect
	golang.org/x/sys v0.21.0 // indirect
	golang.org/x/text v0.16.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20240604185151-ef581f913117 // indirect
	google.golang.org/grpc v1.66.3 // indirect
	google.golang.org/protobuf v1.34.1 // indirect
)

replace penstock.internal/penstock => ../..
