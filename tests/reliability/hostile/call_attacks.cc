// Calls that a library would make for whoever asks it to: too many, too large, malformed.

#include <algorithm>
#include <future>
#include <utility>

#include "absl/time/clock.h"
#include "fmt/format.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/io/gzip_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"
#include "grpcpp/create_channel.h"
#include "grpcpp/generic/generic_stub.h"
#include "penstock/v1/admin_service.grpc.pb.h"
#include "penstock/v1/bulk_service.grpc.pb.h"
#include "penstock/v1/schedule_service.grpc.pb.h"
#include "penstock/v1/task_service.grpc.pb.h"
#include "penstock/v1/throttle_service.grpc.pb.h"
#include "penstock/v1/worker_service.grpc.pb.h"
#include "tests/reliability/hostile/attacks.h"
#include "tests/reliability/hostile/raw_http2.h"

namespace penstock::hostile {
namespace {

constexpr size_t kMiB = 1 << 20;

// Enqueues 1,000 tasks at a time, each as `change` makes it of its number. Returns what became of them.
template <class Change>
std::string EnqueueWithoutEnd(const Target& target, const std::string& queue, Change change) {
  auto stub = v1::TaskService::NewStub(Dial(target));
  uint64_t tasks = 0, taken = 0, refused = 0;
  std::string why;
  while (!target.stop) {
    v1::EnqueueManyRequest request;
    for (int i = 0; i < 1'000; ++i) {
      v1::TaskSpec* task = request.add_tasks();
      task->set_queue(queue);
      task->set_type("hostile");
      change(tasks++, task);
    }
    grpc::ClientContext context;
    v1::EnqueueManyResponse response;
    const grpc::Status status = stub->EnqueueMany(&context, request, &response);
    ++(status.ok() ? taken : refused);
    if (!status.ok()) why = ": " + status.error_message();
  }
  return fmt::format("{} tasks; calls taken {}, refused {}{}", tasks, taken, refused, why);
}

std::string NewQueues(const Target& target) {
  return EnqueueWithoutEnd(
      target, "", [](uint64_t number, v1::TaskSpec* task) { task->set_queue(fmt::format("hostile-{}", number)); });
}

std::string NewKeys(const Target& target) {
  return EnqueueWithoutEnd(target, "hostile-keys", [](uint64_t number, v1::TaskSpec* task) {
    task->mutable_unique_key()->set_key(fmt::format("key {:0>200}", number));
    task->set_key(task->unique_key().key());  // and each a FIFO lane of its own
  });
}

std::string PausedQueue(const Target& target) {
  auto stub = v1::AdminService::NewStub(Dial(target));
  v1::CreateQueueRequest create;
  create.mutable_queue()->set_name("hostile-paused");
  v1::CreateQueueResponse created;
  grpc::ClientContext creating;
  stub->CreateQueue(&creating, create, &created);
  v1::PauseQueueRequest pause;
  pause.set_name("hostile-paused");
  v1::PauseQueueResponse paused;
  grpc::ClientContext pausing;
  if (const grpc::Status status = stub->PauseQueue(&pausing, pause, &paused); !status.ok()) {
    return "the queue is not paused: " + status.error_message();
  }
  return EnqueueWithoutEnd(target, "hostile-paused",
                           [](uint64_t, v1::TaskSpec* task) { task->set_payload(std::string(500, 'x')); });
}

// What is in a task, and how it is answered.
struct Field {
  const char* what;
  std::function<void(v1::TaskSpec*)> set;
  grpc::StatusCode answer;
};

std::vector<Field> Fields() {
  const std::string large(64 << 10, 'k');
  const std::string invalid = "\xc3\x28";  // no UTF-8
  const auto refused = grpc::INVALID_ARGUMENT;
  return {
      {"a FIFO key of 64 KiB", [large](v1::TaskSpec* task) { task->set_key(large); }, refused},
      {"a unique key of 64 KiB", [large](v1::TaskSpec* task) { task->mutable_unique_key()->set_key(large); }, refused},
      {"a group of 64 KiB", [large](v1::TaskSpec* task) { task->set_group(large); }, refused},
      {"a queue's name of 64 KiB", [large](v1::TaskSpec* task) { task->set_queue(large); }, refused},
      {"a queue's name that is no UTF-8", [invalid](v1::TaskSpec* task) { task->set_queue(invalid); }, refused},
      {"a type that is no UTF-8", [invalid](v1::TaskSpec* task) { task->set_type(invalid); }, refused},
      {"a FIFO key that is no UTF-8", [invalid](v1::TaskSpec* task) { task->set_key(invalid); }, refused},
      {"a header that is no UTF-8", [invalid](v1::TaskSpec* task) { (*task->mutable_headers())["x"] = invalid; },
       refused},
      {"a payload at the limit", [](v1::TaskSpec* task) { task->set_payload(std::string(kMiB, 'x')); }, grpc::OK},
      {"a payload a byte over it", [](v1::TaskSpec* task) { task->set_payload(std::string(kMiB + 1, 'x')); }, refused},
      {"a message over the limit", [](v1::TaskSpec* task) { task->set_payload(std::string(4 * kMiB, 'x')); },
       grpc::RESOURCE_EXHAUSTED},
  };
}

absl::StatusOr<std::string> WrongFields(const Target& target) {
  const std::vector<Field> fields = Fields();
  auto stub = v1::TaskService::NewStub(Dial(target));
  uint64_t calls = 0;
  do {
    for (const Field& field : fields) {
      v1::EnqueueRequest request;
      request.mutable_task()->set_queue("hostile-fields");
      request.mutable_task()->set_type("hostile");
      field.set(request.mutable_task());
      grpc::ClientContext context;
      v1::EnqueueResponse response;
      const grpc::Status status = stub->Enqueue(&context, request, &response);
      ++calls;
      if (status.error_code() != field.answer) {
        return absl::InternalError(fmt::format("{} is answered with {} \"{}\", not with {}", field.what,
                                               static_cast<int>(status.error_code()), status.error_message(),
                                               static_cast<int>(field.answer)));
      }
    }
  } while (!target.stop);
  return fmt::format("{} calls, each answered as it should be", calls);
}

// Of every service.
std::vector<std::string> Methods() {
  std::vector<std::string> methods;
  for (const char* name : {v1::AdminService::service_full_name(), v1::BulkService::service_full_name(),
                           v1::ScheduleService::service_full_name(), v1::TaskService::service_full_name(),
                           v1::ThrottleService::service_full_name(), v1::WorkerService::service_full_name()}) {
    const auto* service = google::protobuf::DescriptorPool::generated_pool()->FindServiceByName(name);
    for (int i = 0; i < service->method_count(); ++i) {
      methods.push_back(fmt::format("/{}/{}", name, service->method(i)->name()));
    }
  }
  return methods;
}

// Bytes that are no Protobuf message of any type.
std::vector<std::string> Malformed() {
  return {
      "\x07",                          // a wire type that there is not
      "\x0a\x7f",                      // a field longer than the message
      std::string(1'000, '\xff'),      // a number without end
      std::string(1'000'000, '\x0b'),  // a million groups one in the other
      "\x0c",                          // the end of a group that did not begin
      std::string("\x00\x01", 2),      // field number 0
  };
}

absl::StatusOr<std::string> MalformedRequests(const Target& target) {
  const std::vector<std::string> methods = Methods();
  const std::vector<std::string> requests = Malformed();
  grpc::GenericStub stub(Dial(target));
  uint64_t calls = 0;
  do {
    for (const std::string& method : methods) {
      for (size_t i = 0; i < requests.size(); ++i) {
        const grpc::Slice slice(requests[i]);
        const grpc::ByteBuffer request(&slice, 1);
        grpc::ByteBuffer response;
        grpc::ClientContext context;
        std::promise<grpc::Status> answer;
        stub.UnaryCall(&context, method, {}, &request, &response,
                       [&answer](grpc::Status status) { answer.set_value(std::move(status)); });
        ++calls;
        if (answer.get_future().get().ok()) {
          return absl::InternalError(fmt::format("{} takes malformed request {}", method, i));
        }
      }
    }
  } while (!target.stop);
  return fmt::format("{} calls of {} methods, all refused", calls, methods.size());
}

std::string Gzip(size_t zeros) {
  std::string packed;
  google::protobuf::io::StringOutputStream out(&packed);
  google::protobuf::io::GzipOutputStream gzip(&out);
  void* data = nullptr;
  for (int size = 0; zeros > 0 && gzip.Next(&data, &size);) {
    const size_t used = std::min(zeros, static_cast<size_t>(size));
    std::fill_n(static_cast<char*>(data), used, '\0');
    gzip.BackUp(size - static_cast<int>(used));
    zeros -= used;
  }
  gzip.Close();
  return packed;
}

// Messages that are small until they are unpacked; 100 connections at a time.
std::string Bombs(const Target& target) {
  // What the first window of a connection takes.
  const std::string bomb = Gzip(60 * kMiB);
  const std::string bytes =
      Preface() + CallHeaders(1, "/penstock.v1.TaskService/Enqueue", "gzip") +
      DataFrames(1, MessagePrefix(static_cast<uint32_t>(bomb.size()), /*compressed=*/true) + bomb, true);
  std::vector<RawConnection> connections;
  uint64_t sent = 0;
  while (!target.stop) {
    if (connections.size() >= 100) connections.erase(connections.begin());
    connections.emplace_back(target.port);
    sent += connections.back().Send(bytes) ? 1 : 0;
    absl::SleepFor(absl::Milliseconds(1));
  }
  return fmt::format("{} messages of {} kB that hold 60 MiB", sent, bytes.size() / 1'000);
}

}  // namespace

std::vector<Attack> CallAttacks() {
  return {
      {"queue_names", "a new queue for every task", NewQueues},
      {"unique_keys", "a new unique key and a new FIFO key for every task", NewKeys},
      {"paused_queue", "tasks for a queue that is paused, as fast as they are taken", PausedQueue},
      {"fields", "keys of 64 KiB, text that is no UTF-8, payloads at their limit and a byte above it", WrongFields},
      {"malformed", "requests that are no Protobuf, to every method", MalformedRequests},
      {"bombs", "compressed messages that are a thousand times as large when unpacked", Bombs},
  };
}

}  // namespace penstock::hostile
