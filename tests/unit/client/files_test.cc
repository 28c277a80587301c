// Task files in the C++ libraries. tests/languages/cases/files.yaml has the rules that all libraries share.

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <latch>
#include <memory>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/fake_client.h"
#include "client/files/local.h"
#include "client/files/transfer.h"
#include "client/json.h"
#include "client/typed/task_definition.h"
#include "common/crypto/digest.h"
#include "common/input.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"
#include "gtest/gtest.h"
#include "worker/follow_ups.h"
#include "worker/testing/test_context.h"
#include "worker/testing/test_queue.h"

namespace penstock {
namespace {

constexpr size_t kPart = 64 << 10;

FileSink Into(std::string* content) {
  return [content](std::string_view data) {
    content->append(data);
    return absl::OkStatus();
  };
}

std::string ContentOf(Client& client, TaskId id, const std::string& name, bool input = false) {
  std::string content;
  const absl::Status status = client.Download(id, name, Into(&content), {.input = input});
  return status.ok() ? content : absl::StatusCodeToString(status.code());
}

std::string InputOf(Client& client, TaskId id, const std::string& name) {
  return ContentOf(client, id, name, /*input=*/true);
}

NewTask TaskWith(std::map<std::string, FileSource> files) { return {"q", "t", "", {.files = std::move(files)}}; }

// Stores one file.
struct OneFileBroker final : file_transfer::Transport {
  absl::StatusOr<v1::UploadFileResponse> Upload(const v1::UploadFileRequest& request) override {
    ++requests;
    uploaded += request.data().size();
    v1::UploadFileResponse response;
    response.mutable_file()->set_file_id("id");
    response.mutable_file()->set_sha256(request.sha256());
    response.set_part_size(kPart);
    return response;
  }
  absl::StatusOr<v1::ReadFileResponse> Read(const v1::ReadFileRequest& request) override {
    if (request.offset() > 0 && request.file_id() != "id") return absl::InternalError("the file is not pinned");
    v1::ReadFileResponse response;
    response.mutable_file()->set_file_id("id");
    response.mutable_file()->set_size(content.size());
    response.mutable_file()->set_sha256(sha256);
    response.set_data(content.substr(request.offset(), request.length()));
    return response;
  }
  absl::Status Abort(const v1::AbortUploadRequest& request) override {
    aborted = request.file_id();
    return absl::OkStatus();
  }
  absl::StatusOr<File> Send(const FileSource& source) {
    v1::UploadFileRequest header;
    header.set_name("name");
    return file_transfer::Upload(*this, header, source);
  }

  std::atomic<int> requests = 0;
  std::atomic<size_t> uploaded = 0;
  std::string content;
  std::string sha256;
  std::string aborted;
};

class Files : public ::testing::Test {
 protected:
  Files() { std::filesystem::create_directory(folder_); }
  ~Files() override { std::filesystem::remove_all(folder_); }

  const std::filesystem::path folder_ = std::filesystem::temp_directory_path() / ("penstock-files-" + RandomHexId());
  const std::string path_ = folder_ / "file";
};

TEST_F(Files, OnlyASmallFileIsOneRequest) {
  for (const size_t size : {size_t{0}, kPart - 1, kPart, 20 * kPart, 20 * kPart + 1}) {
    OneFileBroker broker;
    const std::string content(size, 'x');
    EXPECT_EQ(broker.Send(FileSource::Bytes(content)).value().sha256, HexSha256(content));
    EXPECT_EQ(broker.requests, static_cast<int>(size / kPart) + 1);
    EXPECT_EQ(broker.uploaded, size);
    EXPECT_EQ(broker.aborted, "");
  }
}

TEST_F(Files, UploadReadsOnlyAWindowAheadAndIsAbortedIfItsReaderFails) {
  OneFileBroker broker;
  size_t given = 0;
  const auto endless = [&](char*, size_t size) -> absl::StatusOr<size_t> {
    EXPECT_LE(given, broker.uploaded + 8 * kPart);
    given += size;
    if (given > 100 * kPart) return absl::DataLossError("bad sector");
    return size;
  };
  EXPECT_EQ(broker.Send(FileSource::Reader(endless)).status(), absl::DataLossError("bad sector"));
  EXPECT_EQ(broker.aborted, "id");
}

TEST_F(Files, DamagedDownloadLeavesThePathAsItWas) {
  OneFileBroker broker;
  broker.content = std::string(5 << 20, 'a') + "end";
  const auto download = [&](const FileSink& sink) { return file_transfer::Download(broker, {}, sink); };
  std::ofstream(path_) << "old";
  broker.sha256 = HexSha256("other");
  EXPECT_EQ(file_transfer::WriteToPath(path_, download).code(), absl::StatusCode::kDataLoss);
  EXPECT_EQ(ReadFile(path_, SIZE_MAX / 2).value(), "old");
  EXPECT_EQ(std::distance(std::filesystem::directory_iterator(folder_), {}), 1);
  broker.sha256 = HexSha256(broker.content);
  ASSERT_EQ(file_transfer::WriteToPath(path_, download), absl::OkStatus());
  EXPECT_TRUE(ReadFile(path_, SIZE_MAX / 2).value() == broker.content);
}

TEST_F(Files, DownloadFollowsALinkAndKeepsTheMode) {
  namespace fs = std::filesystem;
  std::ofstream(path_) << "old";
  fs::permissions(path_, fs::perms::all);
  fs::create_symlink("file", folder_ / "link");
  const auto download = [](const FileSink& sink) { return sink("new"); };
  ASSERT_EQ(file_transfer::WriteToPath(folder_ / "link", download), absl::OkStatus());
  EXPECT_TRUE(fs::is_symlink(folder_ / "link"));
  EXPECT_EQ(ReadFile(path_, kPart).value(), "new");
  EXPECT_EQ(fs::status(path_).permissions(), fs::perms::all);
}

TEST_F(Files, FileThatChangesWhileItIsReadFails) {
  std::ofstream(path_) << "start and end";
  const FileSource source = FileSource::Path(path_);
  file_transfer::SourceReader reader(source);
  ASSERT_EQ(reader.Open(), absl::OkStatus());
  std::string data;
  ASSERT_EQ(reader.Read(2, &data), absl::OkStatus());
  std::filesystem::resize_file(path_, 5);
  EXPECT_EQ(reader.Read(kPart, &data).code(), absl::StatusCode::kFailedPrecondition);
}

TEST_F(Files, ReaderIsNotUploadedTwice) {
  FakeClient client;
  const NewTask task = TaskWith({{"a", FileSource::Reader([](char*, size_t) { return size_t{0}; })}});
  EXPECT_TRUE(client.Enqueue(task).ok());
  EXPECT_EQ(client.Enqueue(task).status().code(), absl::StatusCode::kFailedPrecondition);
}

TEST_F(Files, SmallUploadsOverlapAndAFailureStopsAtItsTask) {
  static constexpr int kAtOnce = 16;
  struct SlowClient final : FakeClient {
    absl::StatusOr<File> UploadFile(const std::string& queue, const std::string& name, const FileSource& source,
                                    absl::Duration keep_for) override {
      EXPECT_LE(++in_flight, kAtOnce);
      if (++calls <= kAtOnce) first_ones.arrive_and_wait();
      --in_flight;
      if (name == "30") return absl::ResourceExhaustedError("full");
      return FakeClient::UploadFile(queue, name, source, keep_for);
    }
    std::atomic<int> calls = 0;
    std::atomic<int> in_flight = 0;
    std::latch first_ones{kAtOnce};
  } client;
  std::vector<NewTask> tasks;
  for (int i = 0; i < 100; ++i) tasks.push_back(TaskWith({{std::to_string(i), FileSource::Bytes(std::to_string(i))}}));
  const std::string large = std::string(kPart, 'x') + "end";
  tasks[20].options.files["large"] = FileSource::Bytes(large);
  const EnqueueAllResult result = client.EnqueueAll(tasks);
  EXPECT_EQ(result.status,
            absl::ResourceExhaustedError("30 tasks are stored; tasks[30] failed: cannot upload 30: full"));
  ASSERT_EQ(result.stored.size(), 30U);
  EXPECT_EQ(InputOf(client, result.stored[29].id, "29"), "29");
  EXPECT_TRUE(InputOf(client, result.stored[20].id, "large") == large);
  EXPECT_LE(client.calls, 31 + kAtOnce);
}

TEST_F(Files, ReturnedInputBecomesAnOutputThatItsHandleDownloads) {
  FakeClient client;
  const TaskId id = client.Enqueue(TaskWith({{"a", FileSource::Bytes("x")}, {"b", FileSource()}})).value().id;
  const File file = client.GetTask(id).value().input_files.at(0);
  ASSERT_EQ(client.DownloadTo(id, file, path_), absl::OkStatus());
  EXPECT_EQ(ReadFile(path_, kPart).value(), "x");
  client.Complete(id, EncodeValue(file).value().data);
  EXPECT_EQ(client.GetTask(id).value().files, std::vector<File>{file});
}

TEST_F(Files, AttachDoesNotOvertakeTheCheckpointBeforeIt) {
  const auto queue = TestQueue::Create().value();
  const TaskId id = queue->client().Enqueue("q", "t", "").value();
  Worker worker({.queues = {"q"}});
  worker.RegisterRaw("t", [](TaskContext& context, std::string_view) {
    if (context.attempt() > 1) return Outcome::Done(context.checkpoint());
    for (const char* const version : {"1", "2", "3"}) {
      EXPECT_TRUE(context.Attach("state", FileSource::Bytes(version)).ok());
      EXPECT_TRUE(context.SaveCheckpoint(version).ok());
    }
    EXPECT_TRUE(context.Attach("state", FileSource::Bytes("4")).ok());
    return Outcome::Retry({"test", "again", ""});
  });
  ASSERT_EQ(queue->RunUntilIdle(worker), absl::OkStatus());
  const TaskInfo task = queue->client().GetTask(id).value();
  EXPECT_EQ(task.result, "3");
  std::string content;
  EXPECT_EQ(queue->client().Download(id, task.files.at(0), Into(&content)), absl::OkStatus());
  EXPECT_EQ(content, "3");
}

TEST_F(Files, HandlerThatReturnsDuringAnAttachFails) {
  const auto test = TestContext::Create().value();
  std::latch reading(1);
  std::jthread attacher;
  test->Run([&](TaskContext& context) {
    const auto read_after_the_end = [&reading, &context](char*, size_t) {
      reading.count_down();
      // Without a sink, the call is invalid for as long as the run lasts.
      while (absl::IsInvalidArgument(context.Download(File(), nullptr))) std::this_thread::yield();
      return size_t{0};
    };
    attacher = std::jthread([&context, source = FileSource::Reader(read_after_the_end)] {
      context.Attach("late", source).IgnoreError();  // its result depends on the race
    });
    reading.wait();
  });
  EXPECT_EQ(test->outcome().kind(), Outcome::Kind::kRetry);
}

TEST_F(Files, FollowUpWithOtherFilesIsNotARepeat) {
  const auto task_with = [](const std::string& sha256, const std::string& file_id) {
    v1::TaskSpec task;
    task.add_files()->set_sha256(sha256);
    task.mutable_files(0)->set_file_id(file_id);
    return task;
  };
  FollowUps list;
  list.Inherit(task_with("a", "1"));
  list.Inherit(task_with("b", "2"));
  ASSERT_EQ(list.Add(task_with("a", "3")), absl::OkStatus());
  ASSERT_EQ(list.Add(task_with("c", "4")), absl::OkStatus());
  EXPECT_EQ(list.tasks.size(), 3U);
}

TEST_F(Files, HandleIsTheSharedJsonObject) {
  const File file{"a \"b\"", "text/csv", 5'000'000'000, "00ff", "id"};
  const nlohmann::json expected = {{"name", file.name},
                                   {"content_type", "text/csv"},
                                   {"size", 5'000'000'000},
                                   {"sha256", "00ff"},
                                   {"file_id", "id"}};
  EXPECT_EQ(nlohmann::json::parse(EncodeValue(file).value().data), expected);
  EXPECT_EQ(nlohmann::json(file), expected);
  EXPECT_EQ(DecodeValue<File>(expected.dump(), "application/json").value(), file);
  EXPECT_EQ(expected.get<File>(), file);
  EXPECT_FALSE(DecodeValue<File>("{}", "application/json").ok());
}

TEST_F(Files, NothingIsReadIfAnyPathOrTaskIsInvalid) {
  FakeClient client;
  const FileSource unread = FileSource::Reader([](char*, size_t) -> size_t { throw std::logic_error("read"); });
  const auto missing = client.EnqueueMany({TaskWith({{"a", unread}}), TaskWith({{"b", FileSource::Path(path_)}})});
  EXPECT_EQ(missing.status().code(), absl::StatusCode::kNotFound);
  NewTask invalid = TaskWith({{"a", unread}});
  invalid.options.priority = 10;
  EXPECT_EQ(FieldOf(client.Enqueue(invalid).status()), "priority");
  EXPECT_EQ(FieldOf(client.Enqueue(TaskWith({{"a", unread}, {"b/c", unread}})).status()), "files");
  EXPECT_TRUE(client.Enqueued().empty());
}

TEST_F(Files, OnlyABlockingEnqueueUploads) {
  const auto queue = TestQueue::Create().value();
  FakeClient fake;
  for (Client* const client : std::vector<Client*>{&queue->client(), &fake}) {
    const NewTask task = TaskWith({{"a", FileSource::Bytes("x")}});
    const absl::Status refused = client->EnqueueFuture(task).get().status();
    EXPECT_EQ(FieldOf(refused), "files");
    EXPECT_NE(refused.message().find("UploadFile"), std::string::npos) << refused;
    EXPECT_EQ(client->EnqueueManyFuture({TaskWith({}), task}).get().status(), refused);
    EXPECT_TRUE(client->ListTasks({}).value().tasks.empty());

    const File file = client->UploadFile("q", "a", FileSource::Bytes("y")).value();
    EXPECT_EQ(InputOf(*client, client->EnqueueFuture(TaskWith({{"a", file}})).get().value().id, "a"), "y");
    EXPECT_EQ(InputOf(*client, client->Enqueue(task).value().id, "a"), "x");
    EXPECT_EQ(InputOf(*client, client->EnqueueMany({task}).value().at(0).id, "a"), "x");
  }
}

TEST_F(Files, BlockingEnqueueUploadsThroughAWrapper) {
  struct Wrapper final : FakeClient {
    void EnqueueAsync(NewTask task, EnqueueCallback done) override {
      inner->client().EnqueueAsync(std::move(task), std::move(done));
    }
    const std::unique_ptr<TestQueue> inner = TestQueue::Create().value();
  } wrapper;
  const TaskId id = wrapper.Enqueue(TaskWith({{"a", FileSource::Bytes("x")}})).value().id;
  EXPECT_EQ(InputOf(wrapper.inner->client(), id, "a"), "x");
}

TEST_F(Files, DefinitionsAndSchedulesRefuseFiles) {
  const NewTask task = TaskWith({{"a", FileSource::Bytes("x")}});
  EXPECT_THROW(TaskDefinition<std::string>("q", "t", task.options), std::invalid_argument);
  EXPECT_EQ(TaskDefinition<std::string>("q", "t").With("", {.files = task.options.files}).options.files.size(), 1U);
  const auto queue = TestQueue::Create().value();
  const auto created = queue->client().Schedules().Create({.name = "s", .times = {.cron = "@daily"}, .task = task});
  EXPECT_EQ(FieldOf(created.status()), "task.files");
}

TEST_F(Files, FakeClientPublishesOutputsOnlyOnCompletion) {
  FakeClient client({[](NewTask& task) {
    task.options.files["added"] = FileSource::Bytes("by middleware");
    return absl::OkStatus();
  }});
  const TaskId id = client.Enqueue(TaskWith({{"a", FileSource::Bytes("input")}})).value().id;
  EXPECT_EQ(InputOf(client, id, "added"), "by middleware");
  ASSERT_TRUE(client.Attach(id, "stale", FileSource::Bytes("x")).ok());
  EXPECT_EQ(ContentOf(client, id, "stale"), "FAILED_PRECONDITION");
  client.Kill(id, "failed");
  ASSERT_EQ(client.RetryTask(id), absl::OkStatus());
  EXPECT_EQ(InputOf(client, id, "a"), "input");
  EXPECT_EQ(ContentOf(client, id, "a"), "FAILED_PRECONDITION");
  ASSERT_TRUE(client.Attach(id, "a", FileSource::Bytes("output")).ok());
  client.Complete(id, "");
  EXPECT_EQ(ContentOf(client, id, "a"), "output");
  EXPECT_EQ(InputOf(client, id, "a"), "NOT_FOUND");
  EXPECT_EQ(ContentOf(client, id, "stale"), "NOT_FOUND");
}

TEST_F(Files, HandlerPassesFilesOnOnlyAsHandles) {
  const auto test = TestContext::Create({.task = TaskWith({{"in", FileSource::Bytes("rows")}})}).value();
  const absl::Status status = test->Run([&](TaskContext& context) -> absl::Status {
    RETURN_IF_ERROR(context.DownloadTo("in", path_));
    const FileSource source = FileSource::Path(path_).WithContentType("text/x-rows");
    const absl::Status refused = context.Enqueue(TaskWith({{"copy", source}}));
    EXPECT_NE(refused.message().find("context.Attach"), std::string::npos) << refused;
    ASSIGN_OR_RETURN(const File file, context.Attach("out", source));
    return context.Enqueue(TaskWith({{"copy", file}}));
  });
  ASSERT_EQ(status, absl::OkStatus());
  EXPECT_EQ(test->file("out").value(), "rows");
  File expected = test->task().files.at(0);
  EXPECT_EQ(expected.content_type, "text/x-rows");
  expected.name = "copy";
  EXPECT_EQ(test->follow_ups().at(0).input_files, std::vector<File>{expected});
}

TEST_F(Files, MissingInputAndInvalidNameRejectTheTask) {
  const auto test = TestContext::Create().value();
  test->Run([&](TaskContext& context) {
    EXPECT_EQ(Outcome::FromStatus(context.DownloadTo("in", path_)).kind(), Outcome::Kind::kReject);
    EXPECT_EQ(Outcome::FromStatus(context.Attach("..", FileSource()).status()).kind(), Outcome::Kind::kReject);
  });
}

TEST_F(Files, CancellationEndsAnEndlessUpload) {
  const auto test = TestContext::Create().value();
  test->Run([&](TaskContext& context) {
    int parts = 0;
    const auto endless = [&](char*, size_t size) {
      if (++parts == 3) test->Cancel();
      return size;
    };
    EXPECT_EQ(context.Attach("out", FileSource::Reader(endless)).status().code(), absl::StatusCode::kCancelled);
    EXPECT_EQ(parts, 3);
  });
}

TEST_F(Files, TaskWithFilesIsNeverSpooled) {
  const auto client =
      Client::Connect(
          {.broker = "unix:" + path_, .when_unavailable = WhenUnavailable::kFailFast, .spool_dir = folder_ / "spool"})
          .value();
  const NewTask task = TaskWith({{"a", File{.file_id = "id"}}});
  EXPECT_FALSE(client->EnqueueOrSpool(task).ok());
  EXPECT_FALSE(client->EnqueueOrSpool(Workflow{.name = "flow"}.Add("step", task).ToTask("q")).ok());
  EXPECT_EQ(client->GetSpoolStatus().value().pending, 0U);
}

}  // namespace
}  // namespace penstock
