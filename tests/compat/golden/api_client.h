#ifndef PENSTOCK_TESTS_COMPAT_GOLDEN_API_CLIENT_H_
#define PENSTOCK_TESTS_COMPAT_GOLDEN_API_CLIENT_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "broker/sqs/messages/from_task.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"
#include "tests/compat/golden/handles.h"
#include "tests/compat/golden/stepped_broker.h"

namespace penstock::broker::golden {

// A producer, pull worker and SQS client of a SteppedBroker. Parameters named `text` are requests in Protobuf's text
// format, and pass through the API's conversions.
class ApiClient {
 public:
  struct Received {
    Handle receipt;
    sqs_api::Message message;
  };

  explicit ApiClient(SteppedBroker& broker) : broker_(broker) {}

  template <class Request>
  Reply Call(Request command) {
    command.ticket = Ticket(2);
    return broker_.Call(std::move(command));
  }

  void CreateQueue(const std::string& queue, const QueueSettingsChange& settings = {});
  // `text` is a CreateQueueRequest.
  void ConfigureQueue(const std::string& text);
  v1::Queue GetQueue(const std::string& queue);
  void CreateThrottle(const std::string& text);
  v1::Throttle GetThrottle(const std::string& name);
  void CreateSchedule(const std::string& text);
  v1::Schedule GetSchedule(const std::string& name);

  // `text` is a TaskSpec.
  TaskId Enqueue(const std::string& text) { return Submit(text).results.at(0).task; }
  EnqueueReply Submit(const std::string& text);
  TaskId FindByKey(const std::string& queue, const std::string& unique_key);
  result_cache::LookupReply EnqueueCached(const std::string& queue, const std::string& key);
  // Returns the new version.
  uint64_t AdvanceCursor(const std::string& text);
  v1::Task Get(TaskId task);

  // Leases the available tasks of a type, or of all types if it is empty.
  std::vector<Handle> Poll(const std::string& queue, const std::string& type = "", uint64_t request = 0);
  // Throws unless exactly one task is available.
  Handle Take(const std::string& queue, const std::string& type = "");
  void Complete(Handle lease, const std::string& result);
  void Fail(Handle lease, const std::string& error_type);
  void Suspend(Handle lease, const std::string& step);
  void Emit(Handle lease, const std::string& json);
  std::vector<std::string> ReadOutput(TaskId task);

  v1::Step ApplyStep(Handle lease, const std::string& text);
  std::vector<std::string> StepResults(Handle lease, const std::string& step);
  void Signal(TaskId task, const std::string& name, const std::string& value);
  v1::OpenCallbackResponse OpenCallback(Handle lease, uint64_t new_id);
  void FinishCallback(TaskId task, uint64_t id, const std::string& result);

  void CreateSqsQueue(const std::string& queue, const std::map<std::string, std::string>& attributes);
  TaskId SendMessage(const std::string& queue, const std::string& text);
  std::vector<Received> ReceiveMessages(const std::string& queue);
  // Changes the message's visibility, or deletes the message if none is given.
  pull::ReceiptResult UseReceipt(const std::string& queue, Handle receipt, std::optional<Span> visibility = {});

 private:
  EnqueueCommand ToEnqueue(const v1::TaskSpec& spec) const;
  void Report(Handle lease, TaskOutcome outcome);

  SteppedBroker& broker_;
};

}  // namespace penstock::broker::golden

#endif  // PENSTOCK_TESTS_COMPAT_GOLDEN_API_CLIENT_H_
