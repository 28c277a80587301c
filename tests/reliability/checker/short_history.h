#ifndef PENSTOCK_TESTS_RELIABILITY_CHECKER_SHORT_HISTORY_H_
#define PENSTOCK_TESTS_RELIABILITY_CHECKER_SHORT_HISTORY_H_

// Histories for the checker's tests, written short: a line is time, op, fields.

#include <algorithm>
#include <set>
#include <sstream>
#include <string>

#include "gtest/gtest.h"
#include "tests/reliability/checker/checker.h"

namespace penstock::histcheck {

// "12 deliver who=w token=5" as a line of a file. A cron expression has _ for its spaces.
inline std::string Line(const std::string& text) {
  std::istringstream words(text);
  std::string t, op, json;
  words >> t >> op;
  json = "{\"t\":" + t + ",\"op\":\"" + op + "\"";
  for (std::string word; words >> word;) {
    const size_t equals = word.find('=');
    std::string value = word.substr(equals + 1);
    if (word.starts_with("cron=")) std::replace(value.begin(), value.end(), '_', ' ');
    const bool plain = value == "true" || value.find_first_not_of("0123456789") == std::string::npos;
    json += ",\"" + word.substr(0, equals) + "\":" + (plain ? value : "\"" + value + "\"");
  }
  return json + "}";
}

inline History Parse(const std::string& text) {
  std::istringstream lines(text);
  std::string json;
  for (std::string line; std::getline(lines, line);) {
    if (!line.empty()) json += Line(line) + "\n";
  }
  std::istringstream in(json);
  History history;
  std::string error;
  EXPECT_TRUE(Read(in, &history, &error)) << error;
  std::stable_sort(history.begin(), history.end(), [](const Event& a, const Event& b) { return a.t < b.t; });
  return history;
}

// The rules that a history breaks.
inline std::set<std::string> Broken(const std::string& text) {
  std::set<std::string> rules;
  for (const Violation& violation : Check(Parse(text)).violations) rules.insert(violation.rule);
  return rules;
}

inline const std::string kConfig = "0 config max_delay=5 max_commit=5 max_silence=5 window=100 liveness=1000\n";

// The lines of an enqueue and its answer, of a delivery, and of a completion and its answer.
inline std::string Enqueued(int t, int call, const std::string& task, const std::string& fields) {
  const std::string number = " call=" + std::to_string(call);
  return std::to_string(t) + " enqueue who=p q=q type=t payload=p" + task + number + " " + fields + "\n" +
         std::to_string(t + 1) + " enqueued who=p phase=ok task=" + task + number + "\n";
}

// `since`: when it was given out.
inline std::string Given(int t, int since, int token, const std::string& task, const std::string& payload,
                         const std::string& who = "w", const std::string& q = "q") {
  return std::to_string(t) + " deliver who=" + who + " attempt=1 max_attempts=3 q=" + q + " type=t task=" + task +
         " payload=" + payload + " token=" + std::to_string(token) + " since=" + std::to_string(since) + "\n";
}

inline std::string Completed(int t, int token, const std::string& task, const std::string& phase = "ok") {
  const std::string lease = " who=w task=" + task + " token=" + std::to_string(token);
  return std::to_string(t) + " outcome kind=completed" + lease + "\n" + std::to_string(t + 1) +
         " answer phase=" + phase + lease + "\n";
}

}  // namespace penstock::histcheck

#endif  // PENSTOCK_TESTS_RELIABILITY_CHECKER_SHORT_HISTORY_H_
