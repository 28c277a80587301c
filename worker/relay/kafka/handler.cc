#include "worker/relay/kafka/handler.h"

#include <atomic>
#include <memory>
#include <utility>

#include "common/status.h"
#include "worker/relay/kafka/handle.h"
#include "worker/relay/messages/outgoing.h"

namespace penstock::relay::kafka {
namespace {

// Filled in by whichever thread polls the producer.
struct DeliveryReport {
  rd_kafka_resp_err_t code = RD_KAFKA_RESP_ERR_NO_ERROR;
  std::atomic<bool> done = false;
};

void OnDelivery(rd_kafka_t* /*client*/, const rd_kafka_message_t* record, void* /*opaque*/) {
  auto* report = static_cast<DeliveryReport*>(record->_private);
  report->code = record->err;
  report->done = true;
}

// Kafka applies its size limit to a record batch, and rejects a batch that has one invalid record.
bool RejectsEntireBatch(rd_kafka_resp_err_t code) {
  return code == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE || code == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE ||
         code == RD_KAFKA_RESP_ERR_INVALID_RECORD;
}

Outcome FailAttempt(const absl::Status& status) { return Outcome::Retry({"kafka", std::string(status.message()), ""}); }

class Producer {
 public:
  Producer(TopicOptions options, std::vector<std::string> headers)
      : options_(std::move(options)), headers_(std::move(headers)) {}

  std::vector<Outcome> Publish(std::span<const RawBatchTask> tasks) {
    const absl::StatusOr<std::shared_ptr<Handle>> connected = Connect();
    if (!connected.ok()) return std::vector<Outcome>(tasks.size(), FailAttempt(connected.status()));
    const Handle& handle = **connected;
    std::vector<rd_kafka_resp_err_t> codes = Deliver(handle, tasks);
    std::vector<Outcome> outcomes;
    bool any_stored = false;
    for (size_t i = 0; i < tasks.size(); ++i) {
      // One record must not use up the attempts of the others.
      if (tasks.size() > 1 && RejectsEntireBatch(codes[i])) codes[i] = Deliver(handle, tasks.subspan(i, 1)).front();
      const absl::Status status = handle.Check(codes[i], "publish to Kafka topic " + options_.topic);
      any_stored = any_stored || status.ok();
      outcomes.push_back(status.ok() ? Outcome::Done() : FailAttempt(status));
    }
    // A new client recovers from fatal errors and reads rotated secrets.
    MutexLock lock(mu_);
    if (!any_stored && handle_ == *connected) handle_.reset();
    return outcomes;
  }

 private:
  absl::StatusOr<std::shared_ptr<Handle>> Connect() {
    MutexLock lock(mu_);
    if (handle_ != nullptr) return handle_;
    // The partitioner is that of the Java client. The size limit is left to the topic.
    const Properties defaults = {{"acks", "all"},
                                 {"enable.idempotence", "true"},
                                 {"message.max.bytes", "20000000"},
                                 {"message.timeout.ms", "30000"},
                                 {"partitioner", "murmur2_random"}};
    ASSIGN_OR_RETURN(Owned<rd_kafka_conf_t> conf, MakeConf(options_, defaults));
    rd_kafka_conf_set_dr_msg_cb(conf.get(), OnDelivery);
    auto handle = std::make_shared<Handle>();
    RETURN_IF_ERROR(handle->Open(RD_KAFKA_PRODUCER, std::move(conf)));
    handle_ = handle;
    return handle;
  }

  std::vector<rd_kafka_resp_err_t> Deliver(const Handle& handle, std::span<const RawBatchTask> tasks) const {
    std::vector<DeliveryReport> reports(tasks.size());
    for (size_t i = 0; i < tasks.size(); ++i) Send(handle, tasks[i], &reports[i]);
    std::vector<rd_kafka_resp_err_t> codes;
    for (size_t i = 0; i < tasks.size(); ++i) {
      // librdkafka points to the report until it is done, at the latest after message.timeout.ms.
      while (!reports[i].done) {
        if (tasks[i].context.cancel_reason() == CancelReason::kShutdown) {
          rd_kafka_purge(handle.get(), RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
        }
        rd_kafka_poll(handle.get(), 10);
      }
      codes.push_back(reports[i].code);
    }
    return codes;
  }

  void Send(const Handle& handle, const RawBatchTask& task, DeliveryReport* report) const {
    messages::Headers headers = messages::OutgoingHeaders(task.context, headers_);
    if (!task.context.content_type().empty()) headers.emplace_back("content-type", task.context.content_type());
    std::vector<rd_kafka_vu_t> fields;
    const auto add = [&](rd_kafka_vtype_t type) -> rd_kafka_vu_t& {
      fields.emplace_back().vtype = type;
      return fields.back();
    };
    add(RD_KAFKA_VTYPE_TOPIC).u.cstr = options_.topic.c_str();
    add(RD_KAFKA_VTYPE_OPAQUE).u.ptr = report;
    add(RD_KAFKA_VTYPE_MSGFLAGS).u.i = RD_KAFKA_MSG_F_COPY;
    // A null pointer would be a tombstone.
    add(RD_KAFKA_VTYPE_VALUE).u.mem = {const_cast<char*>(task.payload.empty() ? "" : task.payload.data()),
                                       task.payload.size()};
    const std::string& key = task.context.key();
    if (!key.empty()) add(RD_KAFKA_VTYPE_KEY).u.mem = {const_cast<char*>(key.data()), key.size()};
    // With RD_KAFKA_VTYPE_HEADER, librdkafka 2.0 frees the headers twice if the topic is unknown.
    rd_kafka_headers_t* const list = rd_kafka_headers_new(headers.size());
    for (const auto& [name, value] : headers)
      rd_kafka_header_add(list, name.data(), std::ssize(name), value.data(), std::ssize(value));
    add(RD_KAFKA_VTYPE_HEADERS).u.headers = list;
    if (rd_kafka_error_t* error = rd_kafka_produceva(handle.get(), fields.data(), fields.size())) {
      rd_kafka_headers_destroy(list);
      report->code = rd_kafka_error_code(error);
      report->done = true;
      rd_kafka_error_destroy(error);
    }
  }

  const TopicOptions options_;
  const std::vector<std::string> headers_;
  Mutex mu_;
  std::shared_ptr<Handle> handle_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

RawBatchHandler MakeHandler(const TopicOptions& options, const std::vector<std::string>& headers) {
  const auto producer = std::make_shared<Producer>(options, headers);
  return messages::RejectingFiles("Kafka",
                                  [producer](std::span<const RawBatchTask> tasks) { return producer->Publish(tasks); });
}

}  // namespace penstock::relay::kafka
