#include "tests/reliability/faults/flips.h"

#include <signal.h>

#include <algorithm>
#include <filesystem>
#include <random>
#include <set>
#include <utility>

#include "absl/time/clock.h"
#include "common/mutex.h"
#include "fmt/format.h"
#include "tests/reliability/faults/broker_host.h"
#include "tests/reliability/faults/fault_points.h"
#include "tests/reliability/faults/faulty_broker.h"
#include "tests/support/file_damage.h"

namespace penstock::broker {
namespace {

constexpr int kRefused = 78;
constexpr int kDamaged = 65;

std::string KindOf(const std::string& path) {
  const std::filesystem::path name = std::filesystem::path(path).filename();
  const std::string text = name.string();
  if (name.extension() == ".log") return "log";
  if (name.extension() == ".sst") return "table";
  if (text.rfind("MANIFEST", 0) == 0) return "MANIFEST";
  if (text.rfind("OPTIONS", 0) == 0) return "OPTIONS";
  if (text.rfind("LOG", 0) == 0) return text.rfind("LOCK", 0) == 0 ? "LOCK" : "LOG";
  if (text.rfind("LOCK", 0) == 0) return "LOCK";
  if (path.find("/meta/") != std::string::npos) return "backup meta";
  return text;  // CURRENT, FORMAT, IDENTITY, SYNCED.penstock, BACKUPS, ...
}

bool Contains(const std::string& text, const std::string& part) { return text.find(part) != std::string::npos; }

}  // namespace

const std::vector<std::string>& FlipScenario::Names() {
  static const std::vector<std::string> names = {"killed", "stopped", "backup"};
  return names;
}

std::string FlipScenario::Make(const std::string& name, uint64_t seed, std::unique_ptr<FlipScenario>* out) {
  std::unique_ptr<FlipScenario> scenario(new FlipScenario(name, seed));
  if (std::string wrong = scenario->Prepare(); !wrong.empty()) return wrong;
  *out = std::move(scenario);
  return "";
}

std::string FlipScenario::Prepare() {
  const std::string lived = name_ == "backup" ? folder_ / "lived" : path();
  std::vector<std::string> flags;
  if (name_ == "backup") flags = {"--backup.dir", path()};
  // What the first lives wrote stands in table files, what the last wrote in the log.
  for (int life = 0; life < 2; ++life) {
    FaultyBroker broker(lived, flags, nullptr, "");
    if (!broker.WaitReady()) return "the broker does not start:\n" + broker.output();
    WireClient client(&memory_, broker.port(), HostOf(&broker));
    if (!client.RunScript()) return "the row of calls fails without a fault: " + client.problems();
    if (life == 1 && name_ == "backup" && !client.Backup()) return "no backup: " + client.problems();
    if (life == 1 && name_ == "killed") {
      // The seal, which proves that the last commit was on disk, is written 100 ms after it.
      if (!client.AwaitSeal()) return client.problems();
      broker.Kill();
    } else if (broker.Stop() != 0) {
      return "the broker does not stop in order:\n" + broker.output();
    }
  }
  for (const auto& entry : std::filesystem::recursive_directory_iterator(path())) {
    if (!entry.is_regular_file() || entry.file_size() == 0) continue;
    const std::string file = entry.path().string();
    files_.push_back({file.substr(path().size() + 1), KindOf(file), entry.file_size()});
  }
  std::sort(files_.begin(), files_.end(), [](const File& a, const File& b) { return a.name < b.name; });
  return "";
}

std::string Flip::Command(uint64_t seed) const {
  return fmt::format("penstock-faults --flips --scenario {} --seed {} --file {} --byte {} --bit {}", scenario->name(),
                     seed, file->name, byte, bit);
}

void FlipCounts::Add(const FlipCounts& other) {
  flips += other.flips;
  for (const auto& [name, count] : other.by_kind) by_kind[name] += count;
  for (const auto& [name, count] : other.by_end) by_end[name] += count;
}

std::string JudgeDamaged(const std::string& data_dir, const std::string& changed_file, WireMemory memory,
                         std::string* what) {
  const std::string name = std::filesystem::path(changed_file).filename().string();
  const ProgramRun verify = RunBroker({"--data-dir", data_dir, "--verify"});
  const std::string verified = fmt::format("\n--verify ended with {}:\n{}", verify.code, verify.output);
  // Known (docs/reference/reliability.md): it reads on in a block with a wrong checksum, where Debian's RocksDB may
  // assert.
  const bool asserted = verify.code == 128 + SIGABRT && Contains(verify.output, "rocksdb::ParseInternalKey");
  if (verify.code != 0 && verify.code != kDamaged && verify.code != kRefused && !asserted) {
    return "--verify fails" + verified;
  }
  if (verify.code != 0 && verify.output.empty()) return "--verify does not say what is wrong" + verified;
  if (verify.code != 0 && !asserted && !Contains(verify.output, "--repair") &&
      !Contains(verify.output, "newer version of Penstock")) {
    return "--verify does not name the command that saves what can be read" + verified;
  }

  FaultyBroker broker(data_dir, {}, nullptr, "");
  auto said = [&] { return fmt::format("\nthe broker said:\n{}{}", broker.output(), verified); };
  if (!broker.WaitReady()) {
    const auto code = broker.WaitEnd();
    if (!code) return "a hang at the start" + said();
    if (*code != kRefused) return fmt::format("the start ended with {}, not {}", *code, kRefused) + said();
    if (!Contains(broker.output(), name) && !Contains(broker.output(), data_dir)) {
      return "the refusal does not name the file" + said();
    }
    if (!Contains(broker.output(), "--repair") && !Contains(broker.output(), "newer version of Penstock")) {
      return "the refusal does not name the command that saves what can be read" + said();
    }
    if (verify.code == 0) return "the start is refused, and --verify finds nothing" + said();
    *what = "refused";
    return "";
  }
  WireClient client(&memory, broker.port(), HostOf(&broker));
  std::set<uint64_t> damaged;
  const bool answered = client.Resolve() && client.Check(&damaged) && client.Drain(&damaged);
  if (!client.problems().empty()) return client.problems() + said();
  if (!answered) {
    // A compaction that meets damage ends the broker; what it says and where it leads is as with a refusal.
    const auto code = broker.WaitEnd();
    if (code != kRefused) return fmt::format("it ended with {}, not {}", code.value_or(-1), kRefused) + said();
    if (!Contains(broker.output(), "--repair"))
      return "it does not name the command that saves what can be read" + said();
    if (verify.code == 0) return "it met damage, and --verify finds nothing" + said();
    *what = "refused while it worked";
    return "";
  }
  if (damaged.empty()) {
    *what = verify.code == 0 ? "harmless" : "harmless, and --verify names it";
  } else {
    if (verify.code == 0) return "tasks are damaged, and --verify finds nothing" + said();
    *what = "DATA_LOSS";
  }
  if (!broker.Stop()) return "a hang: it does not stop" + said();
  return "";
}

namespace {

std::string RunBackupFlip(const Flip& flip, const std::string& repository, const std::string& data_dir,
                          std::string* what) {
  const ProgramRun restore = RunBroker({"--restore", repository + "/default", "--data-dir", data_dir});
  const std::string said = fmt::format("\n--restore ended with {}:\n{}", restore.code, restore.output);
  if (restore.code == 0) {
    // Then everything must be as it was.
    *what = "restored whole";
    WireMemory memory = flip.scenario->memory();
    const std::string wrong = JudgeFolder(data_dir, {}, &memory);
    return wrong.empty() ? "" : "a damaged backup was restored: " + wrong + said;
  }
  *what = "refused";
  if (restore.code != kRefused && restore.code != kDamaged) return "the restore was not refused in order" + said;
  return restore.output.empty() ? "the restore does not say what is wrong" + said : "";
}

}  // namespace

std::string RunFlip(const Flip& flip, FlipCounts* counts) {
  penstock::testing::TempFolder folder;
  const std::string copy = folder / "data";
  std::filesystem::copy(flip.scenario->path(), copy, std::filesystem::copy_options::recursive);
  penstock::testing::FlipBit(copy + "/" + flip.file->name, flip.byte, flip.bit);
  ++counts->flips;
  ++counts->by_kind[flip.file->kind];
  std::string what;
  const std::string wrong = flip.scenario->name() == "backup"
                                ? RunBackupFlip(flip, copy, folder / "restored", &what)
                                : JudgeDamaged(copy, flip.file->name, flip.scenario->memory(), &what);
  if (!wrong.empty()) {
    return fmt::format("bit {} of byte {} of {} ({} bytes): {}", flip.bit, flip.byte, flip.file->name, flip.file->bytes,
                       wrong);
  }
  ++counts->by_end[fmt::format("{}: {}", flip.file->kind, what)];
  return "";
}

std::vector<Flip> ChooseFlips(const std::vector<std::unique_ptr<FlipScenario>>& scenarios, uint64_t count,
                              uint64_t seed) {
  std::mt19937_64 random(seed);
  std::vector<Flip> flips;
  // By kind, so that the small files get their share.
  std::map<std::string, std::vector<std::pair<const FlipScenario*, const FlipScenario::File*>>> kinds;
  for (const auto& scenario : scenarios) {
    for (const FlipScenario::File& file : scenario->files()) {
      kinds[scenario->name() == "backup" ? "backup " + file.kind : file.kind].emplace_back(scenario.get(), &file);
      for (uint64_t byte = 0; count == 0 && byte < file.bytes; ++byte) {
        flips.push_back({scenario.get(), &file, byte, static_cast<int>(random() % 8)});
      }
    }
  }
  for (uint64_t i = 0; i < count; ++i) {
    auto kind = kinds.begin();
    std::advance(kind, static_cast<int64_t>(i % kinds.size()));
    const auto& [scenario, file] = kind->second[random() % kind->second.size()];
    flips.push_back({scenario, file, random() % file->bytes, static_cast<int>(random() % 8)});
  }
  return flips;
}

std::string RunFlips(const std::vector<Flip>& flips, uint64_t seed, int threads, bool keep_going, FlipCounts* counts,
                     const std::function<void(const FlipCounts&)>& told) {
  Mutex mu;
  return RunInParallel(flips.size(), threads, keep_going, [&](size_t number) {
    FlipCounts own;
    const std::string wrong = RunFlip(flips[number], &own);
    MutexLock lock(mu);
    counts->Add(own);
    if (told) told(*counts);
    return wrong.empty() ? "" : fmt::format("FAILED: {}\n{}", flips[number].Command(seed), wrong);
  });
}

}  // namespace penstock::broker
