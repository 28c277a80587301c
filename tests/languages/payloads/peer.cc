// The C++ producer and worker of payloads_test.py, which describes the protocol.

#include <bit>
#include <cstdint>
#include <iostream>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "client/client.h"
#include "worker/json_handler.h"
#include "worker/worker.h"

namespace penstock::languages {
namespace {

using Json = nlohmann::json;

std::vector<std::string> Words(const std::string& text) { return absl::StrSplit(text, ' ', absl::SkipEmpty()); }

Json ParseInteger(const std::string& text) { return std::stoll(text); }
std::string ShowInteger(const Json& value) { return value.dump(); }

Json ParseOptional(const std::string& text) { return text == "none" ? Json() : ParseInteger(text); }
std::string ShowOptional(const Json& value) { return value.is_null() ? "none" : ShowInteger(value); }

Json ParseFloat(const std::string& text) { return std::bit_cast<double>(std::stoull(text, nullptr, 16)); }
std::string ShowFloat(const Json& value) {
  return absl::StrCat(absl::Hex(std::bit_cast<uint64_t>(value.get<double>()), absl::kZeroPad16));
}

Json ParseString(const std::string& text) { return absl::HexStringToBytes(text); }
std::string ShowString(const Json& value) { return absl::BytesToHexString(value.get<std::string>()); }

Json ParseBytes(const std::string& text) { return absl::Base64Escape(absl::HexStringToBytes(text)); }
std::string ShowBytes(const Json& value) {
  std::string bytes;
  if (!value.is_null() && !absl::Base64Unescape(value.get<std::string>(), &bytes)) return "invalid Base64";
  return absl::BytesToHexString(bytes);
}

Json ParseTimestamp(const std::string& text) {
  const std::vector<std::string> words = Words(text);
  return absl::FormatTime("%E4Y-%m-%dT%H:%M:%E*S%Ez", absl::FromUnixMillis(std::stoll(words.at(0))),
                          absl::FixedTimeZone(std::stoi(words.at(1)) * 60));
}
std::string ShowTimestamp(const Json& value) {
  absl::Time time;
  std::string error;
  if (!absl::ParseTime(absl::RFC3339_full, value.get<std::string>(), &time, &error)) return error;
  return std::to_string(absl::ToUnixMillis(time));
}

Json ParseList(const std::string& text) {
  Json values = Json::array();
  for (const std::string& word : Words(text)) values.push_back(ParseInteger(word));
  return values;
}
std::string ShowList(const Json& values) {
  std::vector<std::string> words;
  for (const Json& value : values) words.push_back(ShowInteger(value));
  return absl::StrJoin(words, " ");
}

Json ParseMap(const std::string& text) {
  Json values = Json::object();
  for (const std::string& word : Words(text)) {
    const std::pair<std::string, std::string> pair = absl::StrSplit(word, '=');
    values[absl::HexStringToBytes(pair.first)] = ParseInteger(pair.second);
  }
  return values;
}
std::string ShowMap(const Json& values) {
  std::set<std::string> pairs;
  for (const auto& item : values.items()) {
    pairs.insert(absl::StrCat(absl::BytesToHexString(item.key()), "=", ShowInteger(item.value())));
  }
  return absl::StrJoin(pairs, " ");
}

struct Kind {
  Json (*parse)(const std::string&);
  std::string (*show)(const Json&);
};

int RunPeer() {
  const std::map<std::string, Kind> kinds = {
      {"integer", {ParseInteger, ShowInteger}}, {"optional", {ParseOptional, ShowOptional}},
      {"float", {ParseFloat, ShowFloat}},       {"string", {ParseString, ShowString}},
      {"bytes", {ParseBytes, ShowBytes}},       {"time", {ParseTimestamp, ShowTimestamp}},
      {"list", {ParseList, ShowList}},          {"map", {ParseMap, ShowMap}},
  };
  const auto client = Client::Connect(ClientOptions()).value();
  WorkerOptions options;
  options.queues = {"cpp"};
  Worker worker(options);
  for (const auto& [name, kind] : kinds) {
    RegisterJson(worker, name, [show = kind.show](TaskContext&, const Json& payload) {
      return absl::StatusOr<Json>(absl::in_place, show(payload.at("specimen")));
    });
  }
  if (const absl::Status status = worker.Start(); !status.ok()) {
    std::cerr << status << "\n";
    return 1;
  }
  for (std::string line; std::getline(std::cin, line);) {
    const Json request = Json::parse(line);
    const std::string kind = request.at("kind");
    const Json payload = {{"specimen", kinds.at(kind).parse(request.at("notation"))}};
    const auto task = client->Enqueue(request.at("queue"), kind, payload.dump(), {.content_type = "application/json"});
    Json response = {{"id", request.at("id")}};
    response[task.ok() ? "ok" : "error"] = task.ok() ? task->ToString() : task.status().ToString();
    std::cout << response << std::endl;
  }
  worker.Stop();
  return 0;
}

}  // namespace
}  // namespace penstock::languages

int main() { return penstock::languages::RunPeer(); }
