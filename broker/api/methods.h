#ifndef PENSTOCK_BROKER_API_METHODS_H_
#define PENSTOCK_BROKER_API_METHODS_H_

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "broker/api/api.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// Who calls, as far as the transport knows.
struct Caller {
  std::string address;
};

// One call of a method, whatever transport has brought it. Its request and response live as long as it
// does: until End.
class Call {
 public:
  virtual ~Call() = default;
  virtual Caller caller() const = 0;
  // Time left until the caller's deadline.
  virtual absl::Duration Patience() const = 0;
  // The caller has left, or its deadline has passed.
  virtual bool IsGone() const = 0;
  // Calls `wake` after `time` and when the caller is gone: on any thread, up to twice, perhaps after End. Only before
  // the method has returned, and once.
  virtual void WakeAfter(absl::Duration time, std::function<void()> wake) = 0;
  // Answers, with the response if `status` is OK. Once, from any thread.
  virtual void End(const absl::Status& status) = 0;
};

// What a caller needs to be allowed to do.
enum class Right : uint8_t {
  kEnqueue,
  kWork,
  kRead,
  kOperate,     // pause, cancel, retry, redrive
  kAdminister,  // settings, what cannot be undone, schedules, throttles, backups
};

// One method of the API. Every transport answers what Methods has, and nothing else.
struct Method {
  std::string_view name;  // as in "penstock.v1.TaskService.GetTask"
  bool changes = false;   // something that is stored
  Right right = Right::kAdminister;
  // Null: a stream, which its transport answers itself.
  std::function<void(Api& api, const google::protobuf::Message& request, google::protobuf::Message* response,
                     Call& call)>
      run = nullptr;
  // To make messages of; null for a stream.
  const google::protobuf::Message* request = nullptr;
  const google::protobuf::Message* response = nullptr;
};

absl::Span<const Method> Methods();
// Null: there is none.
const Method* FindMethod(std::string_view name);

// Runs a method that is no stream, and logs who administered what.
void Run(const Method& method, Api& api, const google::protobuf::Message& request, google::protobuf::Message* response,
         Call& call);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_METHODS_H_
