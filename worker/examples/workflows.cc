// The examples of docs/guides/cpp-workflows.md: a durable handler and a graph, run against a TestBroker.

#include <atomic>
#include <iostream>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>

#include "absl/time/clock.h"
#include "broker/test_broker.h"
#include "client/client.h"
#include "google/protobuf/wrappers.pb.h"
#include "worker/json_handler.h"

namespace {

using google::protobuf::StringValue;
using nlohmann::json;
using penstock::NewTask;
using penstock::Outcome;
using penstock::SelectCase;
using penstock::StepRunOptions;
using penstock::TaskContext;
using penstock::TaskId;

std::atomic<int> charges = 0;
std::atomic<int> reminders = 0;

StringValue Charge() {
  StringValue receipt;
  receipt.set_value("receipt-" + std::to_string(++charges));
  return receipt;
}

void SendReminder() { ++reminders; }

absl::StatusOr<json> Fulfill(TaskContext& context, const json& order) {
  const absl::StatusOr<StringValue> receipt = context.Step("charge", Charge);
  if (!receipt.ok()) return receipt.status();

  const auto approver = context.WaitForSignal("approved", {.timeout = absl::Hours(48)});
  if (!approver.ok()) return approver.status();
  if (approver->has_value()) {
    auto shipped = context.Call<json>("ship", {.type = "order.ship", .payload = order.dump()});
    if (!penstock::ChildFailureOf(shipped.status())) return shipped;
  }
  return context.Call<json>("refund", {.type = "order.refund", .payload = receipt->value()});
}

absl::StatusOr<json> Ship(TaskContext& context, const json& order) {
  const auto pack = [](const json& item) { return NewTask{.type = "item.pack", .payload = item.dump()}; };
  const penstock::MapResults weights = context.Map("pack", order.at("items"), pack).value();
  int64_t grams = 0;
  const absl::Status status = weights.ForEach<json>([&](const absl::StatusOr<json>& weight) {
    if (weight.ok()) grams += weight->get<int64_t>();
    return weight.status();
  });
  if (!status.ok()) return status;
  return json{{"grams", grams}};
}

Outcome Survey(TaskContext& context, std::string_view) {
  const auto await_reply = [&] { return context.WaitForSignal("reply", {.timeout = absl::Hours(48)}).status(); };
  const auto remind = [&] {
    const absl::Status slept = context.Sleep("delay", absl::Hours(24));
    return slept.ok() ? context.Step("remind", SendReminder) : slept;
  };
  return Outcome::FromStatus(context.Parallel({await_reply, remind}));
}

struct HttpError : std::runtime_error {
  explicit HttpError(int status) : std::runtime_error("HTTP " + std::to_string(status)), code(status) {}
  int code;
};

void BookCourier(const std::stop_token&) { throw HttpError(503); }

absl::StatusOr<json> Express(TaskContext& context, const json& order) {
  const absl::Status deferred = context.Defer("refund", {.type = "order.refund", .payload = order.value("id", "")});
  if (!deferred.ok()) return deferred;
  context.Step("charge", Charge).value();

  const auto review =
      context.Select("review", {{"ok", SelectCase::OnSignal{"approved"}}, {"late", SelectCase::After{absl::Hours(1)}}});
  if (!review.ok()) return review.status();
  if (review->case_name == "late") return absl::FailedPreconditionError("the order was not approved");

  const StepRunOptions options{.max_attempts = 3, .max_backoff = absl::Seconds(1), .timeout = absl::Seconds(5)};
  const absl::Status booked = context.Step("book", options, BookCourier);
  if (!booked.ok()) return booked;
  return json("booked");
}

void RegisterHandlers(penstock::Worker& worker) {
  penstock::RegisterStepException<HttpError>([](const HttpError& error) { return std::to_string(error.code); },
                                             [](const std::string& code) { return HttpError(std::stoi(code)); });
  penstock::RegisterJson(worker, "order.express", Express);
  penstock::RegisterJson(worker, "order.fulfill", Fulfill);
  penstock::RegisterJson(worker, "order.ship", Ship);
  penstock::RegisterJson(worker, "item.pack", [](TaskContext&, const json& item) -> absl::StatusOr<json> {
    if (item != "book") return absl::NotFoundError("out of stock");
    return json(300);
  });
  worker.RegisterRaw("order.survey", Survey);
  worker.RegisterRaw("order.refund", [](TaskContext&, std::string_view receipt) {
    return Outcome::Done(json{{"refunded", receipt}}.dump(), "application/json");
  });
  worker.RegisterRaw("mail.send", [](TaskContext&, std::string_view mail) { return Outcome::Done(std::string(mail)); });
}

void WaitUntilBlocked(penstock::Client& client, TaskId id) {
  while (true) {
    const penstock::TaskInfo task = client.GetTask(id).value();
    if (task.state == penstock::TaskState::kBlocked || task.finished()) return;
    absl::SleepFor(absl::Milliseconds(10));
  }
}

std::string Result(penstock::Client& client, TaskId id) {
  return client.Wait<std::string>(id, absl::Minutes(2)).value();
}

void RunOrders(penstock::TestBroker& broker, penstock::Client& client) {
  for (const char* order : {R"({"items": ["book", "book"]})", R"({"items": ["book", "lamp"]})"}) {
    const TaskId id = client.Enqueue("orders", "order.fulfill", order).value();
    client.SignalTask(id, "approved", {.data = "sales"}).value();
    std::cout << "approved: " << Result(client, id) << "\n";
  }

  const TaskId id = client.Enqueue("orders", "order.fulfill", R"({"items": ["book"]})").value();
  WaitUntilBlocked(client, id);
  broker.Advance(absl::Hours(49));
  std::cout << "timed out: " << Result(client, id) << "\n";
}

void RunSaga(penstock::Client& client) {
  const TaskId id = client.Enqueue("orders", "order.express", R"({"id": "order-4"})").value();
  client.SignalTask(id, "approved").value();
  client.WaitTask(id, absl::Minutes(2)).value();
  const TaskId refund = client.GetWorkflow(id).value().steps.at(0).task.value();
  std::cout << "no courier: " << Result(client, refund) << "\n";
}

void RunSurvey(penstock::TestBroker& broker, penstock::Client& client) {
  const TaskId id = client.Enqueue("orders", "order.survey", "").value();
  for (int day = 1; day <= 2; ++day) {
    WaitUntilBlocked(client, id);
    std::cout << "reminders on day " << day << ": " << reminders << "\n";
    broker.Advance(absl::Hours(25));
  }
  Result(client, id);
}

void RunGraph(penstock::Client& client) {
  penstock::Workflow flow{.name = "restock"};
  flow.Add("pack", {.type = "item.pack"}, {.for_each = "$input", .max_failures = 1});
  flow.Add("notify", {.type = "mail.send"}, {.inputs = {{"weights", "pack"}}});
  const NewTask task = flow.ToTask("orders", R"(["book", "lamp"])");

  const TaskId id = client.Enqueue(task).value().id;
  client.Schedules().Upsert({.name = "restock", .times = {.cron = "@daily"}, .task = task}).value();
  std::cout << "graph: " << Result(client, id) << "\n";

  // Change the input of the stored schedule, and keep its graph.
  NewTask scheduled = client.Schedules().Get("restock").value().task;
  scheduled.payload = R"(["lamp"])";
  client.Schedules().Update("restock", {.task = scheduled}).value();
  std::cout << "scheduled: " << Result(client, client.Schedules().RunNow("restock").value()) << "\n";
}

}  // namespace

int main() {
  const auto broker = penstock::TestBroker::Start().value();
  const auto client = penstock::Client::Connect(broker->address()).value();
  penstock::Worker worker({.broker = broker->address(), .queues = {"orders"}, .concurrency = 1});
  RegisterHandlers(worker);
  if (const absl::Status status = worker.Start(); !status.ok()) {
    std::cerr << status << "\n";
    return 1;
  }
  RunOrders(*broker, *client);
  RunSaga(*client);
  RunSurvey(*broker, *client);
  RunGraph(*client);
}
