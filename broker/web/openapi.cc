#include "broker/web/openapi.h"

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "broker/api/methods.h"
#include "broker/web/built_in_files.h"
#include "common/version.h"
#include "fmt/format.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/descriptor.pb.h"
#include "nlohmann/json.hpp"

namespace penstock::broker {
namespace {

using Schema = nlohmann::json;
using google::protobuf::Descriptor;
using google::protobuf::DescriptorPool;
using google::protobuf::FieldDescriptor;

constexpr char kOpenApiFrame[] = R"({
  "openapi": "3.0.3",
  "info": {"title": "Penstock", "description": "Unary calls of the Connect protocol. Streams are not described here. The schemas show the canonical forms that responses use. Requests also accept short enum names, and the durations, times and sizes of the CLI."},
  "servers": [{"url": "."}],
  "security": [{}, {"token": []}, {"tokenHeader": []}],
  "components": {
    "securitySchemes": {"token": {"type": "http", "scheme": "bearer"},
                        "tokenHeader": {"type": "apiKey", "in": "header", "name": "Penstock-Token"}},
    "schemas": {"Error": {"type": "object", "properties": {
      "code": {"type": "string", "description": "A lowercase gRPC status code, such as not_found."},
      "message": {"type": "string"},
      "details": {"type": "array", "items": {"type": "object", "properties": {
        "type": {"type": "string"}, "value": {"type": "string", "format": "byte"},
        "debug": {"type": "object", "description": "The value, decoded as JSON."}}}}}}}},
  "paths": {"/tasks/{taskId}/result": {"get": {
    "operationId": "GetResult", "tags": ["TaskService"], "description": "Download the result of a task.",
    "parameters": [
      {"name": "taskId", "in": "path", "required": true, "schema": {"type": "string"}},
      {"name": "wait", "in": "query", "schema": {"type": "string"}, "example": "30s"},
      {"name": "Prefer", "in": "header", "schema": {"type": "string"}, "example": "wait=30"}],
    "responses": {
      "200": {"description": "The result.", "content": {"*/*": {"schema": {"type": "string", "format": "binary"}}}},
      "202": {"description": "The task is not finished."},
      "409": {"description": "The task is dead or cancelled."}}}},
  "/tasks/result": {"get": {
    "operationId": "GetResultByKey", "tags": ["TaskService"],
    "description": "Download the result of the task that a unique key selects.",
    "parameters": [
      {"name": "queue", "in": "query", "required": true, "schema": {"type": "string"}},
      {"name": "uniqueKey", "in": "query", "required": true, "schema": {"type": "string"}},
      {"name": "wait", "in": "query", "schema": {"type": "string"}, "example": "30s"}],
    "responses": {
      "200": {"description": "The result.", "content": {"*/*": {"schema": {"type": "string", "format": "binary"}}}},
      "202": {"description": "The task is not finished."},
      "409": {"description": "The task is dead or cancelled."}}}},
  "/files": {"post": {
    "operationId": "PostFile", "tags": ["FileService"],
    "description": "Upload the request body as a file. List the response in the files of an enqueue request.",
    "parameters": [
      {"name": "queue", "in": "query", "required": true, "schema": {"type": "string"}},
      {"name": "name", "in": "query", "required": true, "schema": {"type": "string"}},
      {"name": "taskId", "in": "query", "description": "For a handler's output.", "schema": {"type": "string"}},
      {"name": "fencingToken", "in": "query", "description": "With taskId.", "schema": {"type": "string", "format": "int64"}}],
    "requestBody": {"required": true,
                    "content": {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}},
    "responses": {
      "200": {"description": "The stored file.",
              "content": {"application/json": {"schema": {"$ref": "#/components/schemas/TaskFile"}}}},
      "413": {"description": "The file exceeds limits.file."},
      "default": {"description": "An error.",
                  "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Error"}}}}}}},
  "/tasks/{taskId}/files/{name}": {"get": {
    "operationId": "GetFile", "tags": ["FileService"],
    "description": "Download a task's output or input file.",
    "parameters": [
      {"name": "taskId", "in": "path", "required": true, "schema": {"type": "string"}},
      {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}},
      {"name": "input", "in": "query", "description": "Select an input instead of an output.", "schema": {"type": "boolean"}},
      {"name": "wait", "in": "query", "schema": {"type": "string"}, "example": "30s"},
      {"name": "fencingToken", "in": "query", "description": "For the worker that holds the lease.",
       "schema": {"type": "string", "format": "int64"}},
      {"name": "Range", "in": "header", "schema": {"type": "string"}, "example": "bytes=0-1023"}],
    "responses": {
      "200": {"description": "The file.", "content": {"*/*": {"schema": {"type": "string", "format": "binary"}}}},
      "202": {"description": "The task is not finished."},
      "206": {"description": "The requested byte range.",
              "content": {"*/*": {"schema": {"type": "string", "format": "binary"}}}},
      "404": {"description": "The task or the file does not exist."},
      "409": {"description": "The task is dead or cancelled."}}}}}
})";

template <class Part>
std::string CommentOf(const Part& part) {
  google::protobuf::SourceLocation location;
  part.GetSourceLocation(&location);
  return absl::StrReplaceAll(absl::StripAsciiWhitespace(location.leading_comments), {{"\n ", "\n"}});
}

Schema Typed(const char* type, const char* format = nullptr) {
  Schema schema;
  schema["type"] = type;
  if (format != nullptr) schema["format"] = format;
  return schema;
}

Schema Reference(std::string_view name) {
  return Schema::object({{"$ref", "#/components/schemas/" + std::string(name)}});
}

class OpenApiWriter {
 public:
  // The descriptors that are compiled in have no comments.
  OpenApiWriter() {
    const std::string_view bytes = ApiDescriptorFiles().begin()->second;
    google::protobuf::FileDescriptorSet files;
    files.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
    for (const google::protobuf::FileDescriptorProto& file : files.file()) pool_.BuildFile(file);
    document_["info"]["version"] = kVersion;
  }

  void Add(const Method& method) {
    const google::protobuf::MethodDescriptor& rpc = *pool_.FindMethodByName(std::string(method.name));
    Schema operation;
    operation["operationId"] = rpc.name();
    operation["tags"].push_back(rpc.service()->name());
    operation["description"] = CommentOf(rpc);
    const auto add_header = [&operation](const char* name, const char* description) {
      operation["parameters"].push_back(Schema::object(
          {{"name", name}, {"in", "header"}, {"description", description}, {"schema", Typed("string")}}));
    };
    if (rpc.input_type()->FindFieldByName("request_id") != nullptr) add_header("Idempotency-Key", "Sets requestId.");
    if (rpc.name().starts_with("Enqueue")) add_header("traceparent", "Copied to the headers of each task.");
    operation["requestBody"]["required"] = true;
    operation["requestBody"]["content"]["application/json"]["schema"] = Of(*rpc.input_type());
    operation["responses"]["200"]["description"] = "The response. Fields with default values are omitted.";
    operation["responses"]["200"]["content"]["application/json"]["schema"] = Of(*rpc.output_type());
    operation["responses"]["default"]["description"] = "An error.";
    operation["responses"]["default"]["content"]["application/json"]["schema"] = Reference("Error");
    document_["paths"][fmt::format("/{}/{}", rpc.service()->full_name(), rpc.name())]["post"] = std::move(operation);
  }

  std::string Text() const { return document_.dump(1) + "\n"; }

 private:
  Schema Of(const Descriptor& type) {
    if (type.full_name() == "google.protobuf.Timestamp") return Typed("string", "date-time");
    if (type.full_name() == "google.protobuf.FieldMask") return Typed("string");
    if (type.full_name() == "google.protobuf.Duration") {
      Schema duration = Typed("string");
      duration["example"] = "90s";
      return duration;
    }
    if (document_["components"]["schemas"].contains(type.name())) return Reference(type.name());
    document_["components"]["schemas"][type.name()] = nullptr;  // it may have fields of its own type
    Schema schema = Typed("object");
    schema["description"] = CommentOf(type);
    for (int i = 0; i < type.field_count(); ++i) {
      const FieldDescriptor& field = *type.field(i);
      Schema property = Of(field);
      // What stands beside a reference does not count.
      if (property.contains("$ref")) property = Schema::object({{"allOf", Schema::array({property})}});
      property["description"] = CommentOf(field);
      schema["properties"][field.json_name()] = std::move(property);
      if (field.type() != FieldDescriptor::TYPE_BYTES) continue;
      const std::string instead =
          fmt::format("Alternative to {}. Responses have it only with ?bytes=plain.", field.json_name());
      schema["properties"][std::string(field.json_name()) + "Json"]["description"] = instead;
      (schema["properties"][std::string(field.json_name()) + "Text"] = Typed("string"))["description"] = instead;
    }
    document_["components"]["schemas"][type.name()] = std::move(schema);
    return Reference(type.name());
  }

  Schema Of(const FieldDescriptor& field) {
    if (!field.is_repeated()) return OfOne(field);
    Schema schema = Typed(field.is_map() ? "object" : "array");
    schema[field.is_map() ? "additionalProperties" : "items"] =
        OfOne(field.is_map() ? *field.message_type()->map_value() : field);
    return schema;
  }

  Schema OfOne(const FieldDescriptor& field) {
    switch (field.cpp_type()) {
      case FieldDescriptor::CPPTYPE_MESSAGE:
        return Of(*field.message_type());
      case FieldDescriptor::CPPTYPE_ENUM: {
        Schema schema = Typed("string");
        for (int i = 0; i < field.enum_type()->value_count(); ++i)
          schema["enum"].push_back(field.enum_type()->value(i)->name());
        return schema;
      }
      case FieldDescriptor::CPPTYPE_STRING:
        return Typed("string", field.type() == FieldDescriptor::TYPE_BYTES ? "byte" : nullptr);
      case FieldDescriptor::CPPTYPE_BOOL:
        return Typed("boolean");
      case FieldDescriptor::CPPTYPE_DOUBLE:
      case FieldDescriptor::CPPTYPE_FLOAT:
        return Typed("number");
      case FieldDescriptor::CPPTYPE_INT64:
      case FieldDescriptor::CPPTYPE_UINT64:
        return Typed("string", "int64");
      default:
        return Typed("integer");
    }
  }

  DescriptorPool pool_;
  Schema document_ = Schema::parse(kOpenApiFrame);
};

}  // namespace

std::string OpenApiDocument() {
  OpenApiWriter writer;
  for (const Method& method : Methods()) {
    if (method.run != nullptr) writer.Add(method);
  }
  return writer.Text();
}

}  // namespace penstock::broker
