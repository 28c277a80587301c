// connect_conformance_server DESCRIPTOR_SET FOLDER: serves the ConformanceService of Connect's conformance suite
// through the broker's HTTP code, as docs/testing_servers.md of the suite describes it. The suite's runner starts it,
// says on standard input what server it wants, and ends it by a signal. FOLDER takes the files of TLS.
//
// The suite's messages are known only when it runs (see `check`), so they are read and made as JSON.

#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/escaping.h"
#include "broker/web/connect.h"
#include "broker/web/server/web_server.h"
#include "common/coding.h"
#include "fmt/format.h"
#include "google/protobuf/any.pb.h"
#include "google/protobuf/descriptor.pb.h"
#include "google/protobuf/dynamic_message.h"
#include "google/protobuf/util/json_util.h"
#include "nlohmann/json.hpp"

namespace penstock::broker {
namespace {

using google::protobuf::Message;
using Json = nlohmann::json;
using CallPointer = std::shared_ptr<ConnectCall>;

const std::string kPackage = "connectrpc.conformance.v1.";

void Require(bool condition, std::string_view problem) {
  if (condition) return;
  std::cerr << "connect_conformance_server: " << problem << '\n';
  std::_Exit(1);
}

// The types of the suite.
class Suite {
 public:
  explicit Suite(const char* descriptor_set) {
    std::ifstream file(descriptor_set, std::ios::binary);
    google::protobuf::FileDescriptorSet set;
    Require(file && set.ParseFromIstream(&file), "the descriptor set cannot be read");
    for (const auto& proto : set.file()) Require(pool_.BuildFile(proto) != nullptr, proto.name() + " is no good");
  }

  const google::protobuf::MethodDescriptor* Method(const std::string& name) const {
    const auto* method = pool_.FindMethodByName(kPackage + "ConformanceService." + name);
    Require(method != nullptr, "the suite has no method " + name);
    return method;
  }

  const Message& Prototype(const std::string& type) {
    const auto* descriptor = pool_.FindMessageTypeByName(type);
    Require(descriptor != nullptr, "the suite has no message " + type);
    return *factory_.GetPrototype(descriptor);
  }

  std::shared_ptr<Message> Make(const std::string& type, const Json& json) {
    std::shared_ptr<Message> message(Prototype(type).New());
    const auto status = google::protobuf::util::JsonStringToMessage(json.dump(), message.get());
    Require(status.ok(), status.ToString());
    return message;
  }

 private:
  google::protobuf::DescriptorPool pool_;
  google::protobuf::DynamicMessageFactory factory_;
};

// Enums as numbers: the suite's codes have those of absl::StatusCode.
Json JsonOf(const Message& message) {
  google::protobuf::util::JsonPrintOptions options;
  options.always_print_enums_as_ints = true;
  std::string text;
  const auto status = google::protobuf::util::MessageToJsonString(message, &text, options);
  Require(status.ok(), status.ToString());
  return Json::parse(text);
}

Json AsAny(const std::string& type, Json message) {
  message["@type"] = "type.googleapis.com/" + type;
  return message;
}

Json HeaderList(const auto& pairs) {
  std::map<std::string, Json> values;
  for (const auto& [name, value] : pairs) values[name].push_back(value);
  Json list = Json::array();
  for (const auto& [name, all] : values) list.push_back({{"name", name}, {"value", all}});
  return list;
}

HttpHeaders HeadersOf(const Json& list) {
  HttpHeaders headers;
  for (const Json& header : list) {
    for (const Json& value : header.value("value", Json::array())) headers.emplace_back(header.at("name"), value);
  }
  return headers;
}

// Answers one call as its request's responseDefinition says, and tells the runner what it saw of the request.
class Reply : public std::enable_shared_from_this<Reply> {
 public:
  Reply(Suite& suite, const google::protobuf::MethodDescriptor& method, CallPointer call)
      : suite_(suite), method_(method), call_(std::move(call)) {}

  void Start() {
    const Json request = JsonOf(*call_->request());
    definition_ = request.value("responseDefinition", Json::object());
    call_->headers = HeadersOf(definition_["responseHeaders"]);
    call_->trailers = HeadersOf(definition_["responseTrailers"]);
    seen_["requests"].push_back(AsAny(method_.input_type()->full_name(), request));
    seen_["requestHeaders"] = HeaderList(call_->http().headers);
    if (call_->http().method == "GET") seen_["connectGetInfo"]["queryParams"] = HeaderList(call_->http().query);
    if (const absl::Duration left = call_->Patience(); left != absl::InfiniteDuration()) {
      seen_["timeoutMs"] = absl::ToInt64Milliseconds(left);
    }
    if (method_.server_streaming()) return Stream(0);
    call_->After(Delay(), [this, self = shared_from_this()] {
      if (definition_.contains("error")) return call_->Finish(Error());
      call_->Answer(Response(definition_.value("responseData", "")));
    });
  }

 private:
  absl::Duration Delay() const { return absl::Milliseconds(definition_.value("responseDelayMs", 0)); }

  void Stream(size_t next) {
    if (next == definition_["responseData"].size()) {
      return call_->Finish(definition_.contains("error") ? Error() : ConnectStatus(absl::OkStatus()));
    }
    call_->After(Delay(), [self = shared_from_this(), next] {
      self->call_->Write(self->Response(self->definition_["responseData"][next]), [self, next](bool ok) {
        if (ok) self->Stream(next + 1);
      });
    });
  }

  std::shared_ptr<Message> Response(const std::string& data) {
    const Json payload = {{"data", data}, {"requestInfo", std::exchange(seen_, nullptr)}};
    return suite_.Make(method_.output_type()->full_name(), {{"payload", payload}});
  }

  ConnectStatus Error() {
    Json& error = definition_["error"];
    if (!seen_.is_null()) error["details"].push_back(AsAny(kPackage + "ConformancePayload.RequestInfo", seen_));
    ConnectStatus status = absl::Status(error.at("code").get<absl::StatusCode>(), error.value("message", ""));
    for (const Json& detail : error["details"]) {
      google::protobuf::Any any;
      any.ParseFromString(suite_.Make("google.protobuf.Any", detail)->SerializeAsString());
      status.details.emplace_back(any.type_url(), any.value());
    }
    return status;
  }

  Suite& suite_;
  const google::protobuf::MethodDescriptor& method_;
  const CallPointer call_;
  Json definition_;
  Json seen_;  // a RequestInfo, until the first response has taken it
};

// Between the runner and its server, a message follows its length in four bytes.
std::string ReadFromRunner() {
  const auto take = [](size_t size) {
    std::string bytes(size, '\0');
    Require(std::cin.read(bytes.data(), static_cast<std::streamsize>(size)).good(), "the runner's request is cut off");
    return bytes;
  };
  const std::string length = take(4);
  return take(Decoder(length).Big32());
}

void WriteToRunner(const Message& message) {
  std::string length;
  PutBig32(&length, static_cast<uint32_t>(message.ByteSizeLong()));
  std::cout << length << message.SerializeAsString() << std::flush;
}

// Several servers share the folder.
std::string PemFile(std::string_view folder, std::string_view name, const std::string& base64) {
  std::string path = fmt::format("{}/{}-{}.pem", folder, getpid(), name);
  std::string pem;
  Require(absl::Base64Unescape(base64, &pem) && (std::ofstream(path) << pem << std::flush).good(),
          "cannot write " + path);
  return path;
}

[[noreturn]] void Serve(const char* descriptor_set, std::string_view folder) {
  Suite suite(descriptor_set);
  const std::shared_ptr<Message> request = suite.Make(kPackage + "ServerCompatRequest", Json::object());
  Require(request->ParseFromString(ReadFromRunner()), "the runner's request cannot be read");
  const Json wanted = JsonOf(*request);
  Json response = {{"host", "127.0.0.1"}};

  const size_t message_bytes_max = wanted.value("messageReceiveLimit", size_t{4} << 20);
  WebServerOptions options;
  options.body_bytes_max = ConnectHandler::BodyBytesFor(message_bytes_max);
  if (wanted.value("useTls", false)) {
    const Json& credentials = wanted.at("serverCreds");
    TlsOptions& tls = options.tls.emplace();
    tls.certificate_file = PemFile(folder, "certificate", credentials.at("cert"));
    tls.key_file = PemFile(folder, "key", credentials.at("key"));
    if (wanted.contains("clientTlsCert")) tls.client_ca_file = PemFile(folder, "client", wanted.at("clientTlsCert"));
    response["pemCert"] = credentials.at("cert");
  }

  // The method Unimplemented is left out, as the suite asks.
  ConnectHandler handler(message_bytes_max);
  for (const char* name : {"Unary", "IdempotentUnary", "ServerStream"}) {
    const auto* method = suite.Method(name);
    handler.Add(
        {method, &suite.Prototype(method->input_type()->full_name()),
         [&suite, method](const CallPointer& call) { std::make_shared<Reply>(suite, *method, call)->Start(); }});
  }

  const auto server = WebServer::Open(options);
  Require(server.ok(), server.status().ToString());
  (*server)->Serve([&handler](const auto& exchange) { handler.Handle(exchange->request.path, exchange); });
  response["port"] = (*server)->port();
  WriteToRunner(*suite.Make(kPackage + "ServerCompatResponse", response));
  while (true) pause();
}

}  // namespace
}  // namespace penstock::broker

int main(int argc, char** argv) {
  penstock::broker::Require(argc == 3, "usage: connect_conformance_server DESCRIPTOR_SET FOLDER");
  penstock::broker::Serve(argv[1], argv[2]);
}
