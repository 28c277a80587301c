// The parsers of the SQS port: JSON, Query and signatures. Any input is either rejected with a client error or becomes
// a request that can be forwarded, and whatever is written is well-formed.

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>

#include "broker/sqs/actions/actions.h"
#include "broker/sqs/http/json_protocol.h"
#include "broker/sqs/http/port_errors.h"
#include "broker/sqs/http/query_protocol.h"
#include "broker/sqs/http/signature.h"
#include "common/percent_encoding.h"
#include "common/utf8.h"
#include "nlohmann/json.hpp"
#include "penstock/internal/v1/sqs.pb.h"
#include "tests/reliability/fuzz/fuzz_input.h"

namespace penstock::broker::sqs {
namespace {

using google::protobuf::Message;

void CheckDecoded(const absl::Status& status, const Message& request) {
  if (!status.ok()) {
    FUZZ_CHECK(PortErrorOf(status).sender_fault());
    return;
  }
  FUZZ_CHECK(!request.GetReflection()->HasField(request, request.GetDescriptor()->FindFieldByName("context")));
  const std::unique_ptr<Message> copy(request.New());
  FUZZ_CHECK(copy->ParseFromString(request.SerializeAsString()));
  const std::string json = EncodeJson(request);
  if (!IsUtf8(json)) return;  // the action rejects such a body
  FUZZ_CHECK(nlohmann::json::accept(json));
  copy->Clear();
  FUZZ_CHECK(DecodeJson(json, copy.get()).ok() && EncodeJson(*copy) == json);
}

void TryProtocols(std::string_view text, const Form& form) {
  for (const Method& action : Actions()) {
    const std::unique_ptr<Message> request(action.request->New());
    CheckDecoded(DecodeJson(text, request.get()), *request);
    request->Clear();
    CheckDecoded(DecodeQuery(form, request.get()), *request);
  }
}

void TryAsMessageBody(std::string_view text) {
  Form form;
  FUZZ_CHECK(ParseForm("a=" + PercentEncode(text), &form).ok() && FormValue(form, "a") == text);
  if (!IsUtf8(text)) return;
  sqs_api::SendMessageRequest request;
  FUZZ_CHECK(
      DecodeJson(R"({"MessageBody":)" + nlohmann::json(text).dump(-1, ' ', /*ensure_ascii=*/true) + "}", &request)
          .ok());
  FUZZ_CHECK(request.message_body() == text);
  const std::string xml = EncodeXmlError({}, text, "id");
  const std::string empty = EncodeXmlError({}, "", "id");
  FUZZ_CHECK(IsUtf8(xml) && std::count(xml.begin(), xml.end(), '<') == std::count(empty.begin(), empty.end(), '<'));
  FUZZ_CHECK(std::none_of(xml.begin(), xml.end(), [](unsigned char c) { return c < ' ' && c != '\n' && c != '\t'; }));
}

// The form is both the query and the headers. No input has a valid signature.
void TrySignature(const Form& form) {
  HttpRequest http;
  http.method = "POST";
  http.target = FormValue(form, "target");
  http.headers = form;
  const Signature signature = Signature::Read(http, form);
  absl::Status status = CheckComplete(signature);
  if (status.ok())
    status = VerifySignature(signature, DeriveSigningKey("secret", signature), http, form, absl::UnixEpoch());
  FUZZ_CHECK(!status.ok() && PortErrorOf(status).http_status == 403);
}

}  // namespace
}  // namespace penstock::broker::sqs

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace sqs = penstock::broker::sqs;
  const std::string_view text = penstock::fuzz::TextOf(data, size);
  sqs::Form form;
  if (!sqs::ParseForm(text, &form).ok()) form.clear();
  sqs::TryProtocols(text, form);
  sqs::TryAsMessageBody(text);
  sqs::TrySignature(form);
  return 0;
}
