// What others are told of tasks: results, progress, places, searches; and who gets worker time. Each with histories
// that keep its rule and some that break it.

#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/reliability/checker/short_history.h"

namespace penstock::histcheck {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Not;

const std::string kGiven = kConfig + Enqueued(10, 1, "T", "") + Given(20, 19, 5, "T", "pT");

TEST(ReportsTest, AResultIsThatOfTheCompletionThatCounts) {
  auto completed = [](int t, int token, const std::string& result, const std::string& phase) {
    const std::string lease = " who=w task=T token=" + std::to_string(token);
    return std::to_string(t) + " outcome kind=completed result=" + result + lease + "\n" + std::to_string(t + 1) +
           " answer phase=" + phase + lease + "\n";
  };
  const std::string end = "900 quiet\n950 drained\n960 task task=T state=completed";
  const std::string once = kGiven + completed(30, 5, "one", "ok");
  EXPECT_THAT(Broken(once + end + " result=one\n"), IsEmpty());
  EXPECT_THAT(Broken(once + end + " result=two\n"), ElementsAre("result"));
  EXPECT_THAT(Broken(once + end + "\n"), ElementsAre("result"));
  EXPECT_THAT(Broken(once + end + " result=one\n40 seen task=T state=completed result=two\n"), ElementsAre("result"));
  const std::string again =
      kGiven + completed(30, 5, "one", "stale") + Given(32, 31, 6, "T", "pT") + completed(40, 6, "two", "ok") + end;
  EXPECT_THAT(Broken(again + " result=two\n"), Not(Contains("result")));
  EXPECT_THAT(Broken(again + " result=one\n"), Contains("result"));
  // Of two without an answer, either may count.
  const std::string unknown = kGiven + completed(30, 5, "one", "unknown") + Given(32, 31, 6, "T", "pT") +
                              completed(40, 6, "two", "unknown") + end;
  EXPECT_THAT(Broken(unknown + " result=one\n"), Not(Contains("result")));
  EXPECT_THAT(Broken(unknown + " result=three\n"), Contains("result"));
}

TEST(ReportsTest, ProgressIsWhatTheWorkerSaidAndGoesOn) {
  auto reported = [](int t, int token, const std::string& text) {
    return std::to_string(t) + " progress who=w task=T token=" + std::to_string(token) + " text=" + text + "\n";
  };
  auto told = [](int t, const std::string& text, const std::string& who = "watcher") {
    return std::to_string(t) + " progress task=T who=" + who + " text=" + text + "\n";
  };
  const std::string two = kGiven + reported(22, 5, "some") + reported(24, 5, "more");
  EXPECT_THAT(Broken(two + told(25, "some") + told(26, "more")), IsEmpty());
  EXPECT_THAT(Broken(two + told(25, "more")), IsEmpty()) << "the newest is enough";
  EXPECT_THAT(Broken(two + told(25, "none")), ElementsAre("progress"));
  EXPECT_THAT(Broken(two + told(25, "more") + told(26, "some")), ElementsAre("progress"));
  EXPECT_THAT(Broken(two + told(25, "more") + told(26, "some", "another")), IsEmpty());
  // Who had lost the task says nothing of it any more.
  const std::string lost = kGiven + Given(30, 29, 6, "T", "pT");
  EXPECT_THAT(Broken(lost + reported(28, 5, "old") + told(31, "old")), IsEmpty());
  EXPECT_THAT(Broken(lost + reported(32, 5, "old") + told(33, "old")), ElementsAre("progress"));
}

TEST(ReportsTest, AsManyTasksAreBeforeOneAsItWasTold) {
  const std::string three = kConfig + Enqueued(10, 1, "T", "") + Enqueued(12, 2, "U", "") + Enqueued(14, 3, "V", "") +
                            Given(100, 99, 5, "T", "pT") + Given(101, 100, 6, "U", "pU") +
                            Given(102, 101, 7, "V", "pV");
  auto told = [](const std::string& numbers, const std::string& state = "available") {
    return "20 ask call=9 kind=explain task=V\n21 told call=9 phase=ok state=" + state + " " + numbers + "\n";
  };
  EXPECT_THAT(Broken(three + told("low=2 high=2")), IsEmpty());
  EXPECT_THAT(Broken(three + told("low=0 high=9")), IsEmpty());
  EXPECT_THAT(Broken(three + told("low=0 high=1")), ElementsAre("place"));
  EXPECT_THAT(Broken(three + told("low=3 high=9")), ElementsAre("place"));
  EXPECT_THAT(Broken(three + told("low=3 high=9", "scheduled")), IsEmpty());
  // Others stand in other lines.
  EXPECT_THAT(Broken(three + Enqueued(16, 4, "W", "priority=2") + told("low=3 high=9")), ElementsAre("place"));
  // Of one without an answer nobody knows.
  EXPECT_THAT(Broken(three + "16 enqueue who=p call=4 q=q type=t payload=x\n" + told("low=3 high=9")), IsEmpty());
}

TEST(ReportsTest, ASearchFindsWhatStaysOnceAndNothingElse) {
  const std::string two = kConfig + Enqueued(10, 1, "T", "n=1") + Enqueued(12, 2, "U", "n=2") +
                          Given(100, 99, 5, "T", "pT") + Given(101, 100, 6, "U", "pU");
  auto search = [](const std::string& filter, const std::string& found, const std::string& phase = "ok") {
    return "20 ask call=9 kind=search q=q " + filter + "\n" + found + "30 told call=9 phase=" + phase + "\n";
  };
  const std::string t = "25 found call=9 task=T state=available\n", u = "26 found call=9 task=U state=available\n";
  EXPECT_THAT(Broken(two + search("", t + u)), IsEmpty());
  EXPECT_THAT(Broken(two + search("", t)), ElementsAre("search"));
  EXPECT_THAT(Broken(two + search("", t, "unknown")), IsEmpty()) << "it did not come to its end";
  EXPECT_THAT(Broken(two + search("", t + u + t)), ElementsAre("search"));
  EXPECT_THAT(Broken(two + search("where=n=1", t)), IsEmpty());
  EXPECT_THAT(Broken(two + search("where=n=1", t + u)), ElementsAre("search"));
  EXPECT_THAT(Broken(two + search("states=dead", "")), IsEmpty());
  EXPECT_THAT(Broken(two + search("states=dead", t)), ElementsAre("search"));
  // One that is given out meanwhile may be missed, or met twice.
  const std::string moves = kConfig + Enqueued(10, 1, "T", "") + Given(28, 27, 5, "T", "pT");
  EXPECT_THAT(Broken(moves + search("", "")), IsEmpty());
  EXPECT_THAT(Broken(moves + search("", t + t)), IsEmpty());
}

TEST(ReportsTest, ASearchMayFindTheReplacedContentOfAnUnansweredEnqueue) {
  const auto history = [](const std::string& first, const std::string& phase) {
    return kConfig + "10 enqueue call=1 q=q type=t payload=a " + first + "\n11 enqueued call=1 phase=" + phase +
           "\n20 ask call=9 kind=search q=q where=n=1\n25 found call=9 task=T state=available\n"
           "30 told call=9 phase=ok\n40 enqueue call=2 q=q type=t payload=b unique=k conflict=replace n=2\n"
           "41 enqueued call=2 phase=ok task=T dup=true replaced=true\n";
  };
  EXPECT_THAT(Broken(history("unique=k n=1", "unknown")), IsEmpty());
  EXPECT_THAT(Broken(history("unique=k n=3", "unknown")), ElementsAre("search"));
  EXPECT_THAT(Broken(history("unique=k n=1", "fail")), ::testing::Contains("search"));
  EXPECT_THAT(Broken(history("unique=other n=1", "unknown")), ::testing::Contains("search"));
}

// Two groups with tasks waiting from 10 on; one worker runs a task of 10 after the other, as `order` says.
std::string Shared(const std::string& order, const std::string& weights) {
  std::string history =
      "0 config max_delay=5 max_commit=5 max_silence=5\n0 worker who=w kind=,q,|,t,\n"
      "1 ask call=99999 kind=create q=q weights=" +
      weights + "\n2 told call=99999 phase=ok\n";
  const auto ended = [](int at, const std::string& task, int token) {
    const std::string lease = " who=w task=" + task + " token=" + std::to_string(token) + "\n";
    return std::to_string(at) + " outcome kind=completed ran=10" + lease + std::to_string(at) + " answer phase=ok" +
           lease;
  };
  int call = 0, t = 20;
  for (char group : order) {
    ++call;
    const std::string task = "T" + std::to_string(call);
    history += Enqueued(10, call, task, std::string("group=") + group);
    history += Given(t, t, call, task, "p" + task);
    t += 10;
    history += ended(t, task, call);
  }
  return history;
}

TEST(ReportsTest, GroupsGetWorkerTimeByTheirWeights) {
  std::string alike, more, first;
  for (int i = 0; i < 30; ++i) {
    alike += "ab";
    more += "aaab";
  }
  first = std::string(40, 'a') + std::string(40, 'b');
  EXPECT_THAT(Broken(Shared(alike, "a=1,b=1")), IsEmpty());
  EXPECT_THAT(Broken(Shared(alike, "a=3,b=1")), ElementsAre("share"));
  EXPECT_THAT(Broken(Shared(more, "a=3,b=1")), IsEmpty());
  EXPECT_THAT(Broken(Shared(more, "a=1,b=1")), ElementsAre("share"));
  EXPECT_THAT(Broken(Shared(first, "a=1,b=1")), ElementsAre("share"));
}

TEST(KeptTest, ErrorsOfAllAttemptsAreThereInTheirOrder) {
  const auto run = [](int t, int token, const std::string& error) {
    return Given(t, t - 1, token, "T", "pT") + std::to_string(t + 2) +
           " outcome who=w task=T token=" + std::to_string(token) + " kind=failed error=" + error + "\n" +
           std::to_string(t + 3) + " answer who=w task=T token=" + std::to_string(token) + " phase=ok\n";
  };
  const std::string two = kConfig + Enqueued(10, 1, "T", "") + run(20, 5, "e1") + run(30, 6, "e2") +
                          "900 quiet\n950 drained\n960 task task=T state=dead reason=attempts error=";
  const auto rules = [&](const std::string& kept) { return Broken(two + kept + "\n"); };
  EXPECT_THAT(rules("e1,e2"), Not(Contains("errors")));
  for (const char* wrong : {"e1", "e2", "e2,e1", "e1,e2,e2", "e1,e2,e3"})
    EXPECT_THAT(rules(wrong), Contains("errors")) << wrong;
}

TEST(KeptTest, WhatWasLoggedBeforeAnOutcomeIsThere) {
  const std::string logged = kConfig + Enqueued(10, 1, "T", "") + Given(20, 19, 5, "T", "pT") +
                             "21 log who=w task=T token=5 text=l1\n22 log who=w task=T token=5 text=l2\n" +
                             Completed(25, 5, "T");
  const auto rules = [&](const std::string& kept, const std::string& cut = "") {
    return Broken(logged + cut + "900 quiet\n950 drained\n960 task task=T state=completed text=" + kept + "\n");
  };
  EXPECT_THAT(rules("l1,l2"), Not(Contains("log")));
  EXPECT_THAT(rules("l1,..."), Not(Contains("log"))) << "there is a limit";
  EXPECT_THAT(rules("l1", "40 cut who=w\n"), Not(Contains("log"))) << "it may not have arrived";
  for (const char* wrong : {"l1", "l2,l1", "l1,l2,l3"}) EXPECT_THAT(rules(wrong), Contains("log")) << wrong;
}

}  // namespace
}  // namespace penstock::histcheck
