package penstock

import (
	"context"
	"encoding/json"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
)

// Call calls any unary RPC by name, such as "AdminService.ListWorkers". Request and response are in proto3 JSON form.
// The request is nil or a value that encoding/json encodes as an object: a map, a struct or a json.RawMessage.
//
// An unknown or streaming method and an invalid request fail with ErrInvalid before anything is sent. If the connection
// breaks during the call, only a method that the API declares idempotent is retried. Any other fails with
// ErrUnavailable and may have taken effect.
func (c *Client) Call(ctx context.Context, method string, request any) (json.RawMessage, error) {
	descriptor, err := findUnaryMethod(method)
	if err != nil {
		return nil, err
	}
	message, err := parseRequest(descriptor.Input(), request)
	if err != nil {
		return nil, err
	}
	options, _ := descriptor.Options().(*descriptorpb.MethodOptions)
	once := rpc.Once(options.GetIdempotencyLevel() == descriptorpb.MethodOptions_IDEMPOTENCY_UNKNOWN)
	path := string(descriptor.Parent().Name() + "/" + descriptor.Name())
	response := dynamicpb.NewMessage(descriptor.Output())
	if err := c.invoke(ctx, path, message, response, once); err != nil {
		return nil, err
	}
	return protojson.Marshal(response)
}

func findUnaryMethod(name string) (protoreflect.MethodDescriptor, error) {
	relative := strings.ReplaceAll(strings.TrimPrefix(strings.TrimPrefix(name, "/"), "penstock.v1."), "/", ".")
	// The stubs are registered under a package of their own; see the script generate.
	fullName := pb.File_penstock_goclient_v1_task_proto.Package() + "." + protoreflect.FullName(relative)
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(fullName)
	method, ok := found.(protoreflect.MethodDescriptor)
	if err != nil || !ok {
		return nil, invalid("method", `unknown method %q; expected a name such as "AdminService.ListQueues"`, name)
	}
	if method.IsStreamingClient() || method.IsStreamingServer() {
		return nil, invalid("method", "%q is a streaming method; only unary methods can be called", name)
	}
	return method, nil
}
