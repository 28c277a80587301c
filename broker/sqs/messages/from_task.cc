#include "broker/sqs/messages/from_task.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/escaping.h"
#include "broker/sqs/messages/addresses.h"
#include "broker/sqs/messages/json_document.h"
#include "broker/sqs/messages/message_attributes.h"
#include "broker/sqs/messages/receipt.h"
#include "broker/sqs/messages/task_headers.h"
#include "broker/sqs/messages/text.h"
#include "common/crypto/digest.h"
#include "common/percent_encoding.h"
#include "common/task_uuid.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::sqs {
namespace {

using NameFilters = google::protobuf::RepeatedPtrField<std::string>;

bool IsRequested(const NameFilters& filters, std::string_view name) {
  return std::any_of(filters.begin(), filters.end(), [name](std::string_view filter) {
    if (filter.ends_with(".*")) return name.starts_with(filter.substr(0, filter.size() - 2));
    return filter == name || filter == "All" || filter == "*";
  });
}

std::string_view HeaderOr(const v1::TaskSpec& spec, const char* name, std::string_view fallback = "") {
  if (spec.headers().empty()) return fallback;
  const auto found = spec.headers().find(name);
  return found == spec.headers().end() ? fallback : found->second;
}

// Falls back to String if the header does not fit `data_type`, and to Binary if it is not valid text.
void AddMessageAttribute(const std::string& name, const std::string& header, const std::string& data_type,
                         sqs_api::Message* message) {
  sqs_api::MessageAttributePair& attribute = *message->add_message_attributes();
  attribute.set_name(name);
  sqs_api::MessageAttributeValue& value = *attribute.mutable_value();
  const BaseType type = BaseTypeOf(data_type);
  if (std::string bytes; type == BaseType::kBinary && absl::Base64Unescape(header, &bytes) && !bytes.empty()) {
    value.set_data_type(data_type);
    value.set_binary_value(std::move(bytes));
  } else if (IsXmlText(header)) {
    const bool fits = type == BaseType::kString || (type == BaseType::kNumber && NormalizeNumber(header));
    value.set_data_type(fits ? data_type : "String");
    value.set_string_value(header);
  } else {
    value.set_data_type("Binary");
    value.set_binary_value(header);
  }
}

void AddMessageAttributes(const NameFilters& filters, v1::TaskSpec* spec, sqs_api::Message* message) {
  if (spec->type() != kDefaultTaskType) (*spec->mutable_headers())[kTypeAttribute] = spec->type();
  const std::string_view stored_types = HeaderOr(*spec, kDataTypesHeader);
  const nlohmann::json types = stored_types.empty() ? nlohmann::json() : ParseJsonObject(stored_types);
  for (const auto& [name, value] : spec->headers()) {
    if (value.empty() || !IsAttributeName(name) || IsReservedHeader(name) || !IsRequested(filters, name)) continue;
    AddMessageAttribute(name, value, StringMember(types, name), message);
  }
}

void AddSystemAttributes(const sqs_api::ReceiveMessageRequest& request, const pull::LeasedTask& task,
                         const v1::TaskSpec& spec, sqs_api::Message* message) {
  const auto add = [&](std::string_view name, std::string_view value) {
    if (value.empty() || !IsXmlText(value)) return;
    if (!IsRequested(request.attribute_names(), name) && !IsRequested(request.message_system_attribute_names(), name)) {
      return;
    }
    sqs_api::StringPair& attribute = *message->add_attributes();
    *attribute.mutable_name() = name;
    *attribute.mutable_value() = value;
  };
  const std::string_view account = request.context().account();
  add("SenderId", task.trusted_sender ? HeaderOr(spec, kSenderHeader, account) : account);
  add("SentTimestamp", std::to_string(task.delivery.create_time / kMilli));
  add("ApproximateReceiveCount", std::to_string(task.delivery.attempt));
  add("ApproximateFirstReceiveTimestamp", std::to_string(task.first_receive_time / kMilli));
  add("AWSTraceHeader", HeaderOr(spec, kTraceHeader));
  add("MessageGroupId", IsFifo(spec.queue()) ? spec.key() : spec.group());
  if (IsFifo(spec.queue())) {
    add("SequenceNumber", std::to_string(task.delivery.task.value()));
    add("MessageDeduplicationId",
        HeaderOr(spec, kDeduplicationIdHeader, HeaderOr(spec, kFormerUniqueKeyHeader, spec.unique_key().key())));
  }
  if (const std::string_view source = HeaderOr(spec, kDeadLetterSourceHeader); !source.empty()) {
    add("DeadLetterQueueSourceArn", QueueArn(request.context(), source));
  }
}

// A JSON object with the path of each input file on the web port.
std::string DownloadPathsOf(const Delivery& delivery, const v1::TaskSpec& spec) {
  nlohmann::json paths = nlohmann::json::object();
  for (const v1::TaskFile& file : spec.files()) {
    paths[file.name()] = fmt::format("/tasks/{}/files/{}?fencingToken={}", delivery.task.ToString(),
                                     PercentEncode(file.name()), delivery.token.value());
  }
  return PrintJson(paths);
}

}  // namespace

absl::Status FromTask(const sqs_api::ReceiveMessageRequest& request, const pull::LeasedTask& task,
                      sqs_api::Message* message) {
  const Delivery& delivery = task.delivery;
  v1::TaskSpec spec;
  if (!spec.ParseFromArray(delivery.spec.data(), static_cast<int>(delivery.spec.size()))) {
    return absl::DataLossError("cannot parse the stored spec of task " + delivery.task.ToString());
  }
  message->set_message_id(SaltedUuid(delivery.task, task.id_salt));
  message->set_receipt_handle(
      EncodeReceipt(NameInUrl(request.queue_url()), {delivery.task, delivery.token, task.id_salt}));
  if (IsXmlText(spec.payload())) {
    message->set_body(std::move(*spec.mutable_payload()));
  } else {
    message->set_body(absl::Base64Escape(spec.payload()));
    // Returned even if it was not requested, because the body is misread without it.
    spec.mutable_headers()->erase(kEncodingAttribute);
    AddMessageAttribute(kEncodingAttribute, "base64", "String", message);
  }
  if (!spec.files().empty()) {
    // Returned even if it was not requested, because the message is incomplete without it.
    spec.mutable_headers()->erase(kFilesAttribute);
    AddMessageAttribute(kFilesAttribute, DownloadPathsOf(delivery, spec), "String", message);
  }
  message->set_md5_of_body(HexMd5(message->body()));
  if (!request.message_attribute_names().empty())
    AddMessageAttributes(request.message_attribute_names(), &spec, message);
  if (!message->message_attributes().empty()) {
    message->set_md5_of_message_attributes(Md5OfAttributes(message->message_attributes()));
  }
  if (!request.attribute_names().empty() || !request.message_system_attribute_names().empty()) {
    AddSystemAttributes(request, task, spec, message);
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::sqs
