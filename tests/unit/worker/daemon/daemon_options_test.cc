#include "worker/daemon/daemon_options.h"

#include <sys/stat.h>

#include <fstream>

#include "common/config/loader.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/plugin_paths.h"
#include "tests/support/project_paths.h"
#include "tests/support/temp_folder.h"

namespace penstock {
namespace {

using ::testing::HasSubstr;

// Reads a configuration and returns what is wrong with it.
std::string Problems(const std::string& yaml, DaemonOptions* options) {
  OptionSet set;
  DeclareOptions(options, &set);
  ConfigErrors errors;
  auto node = ParseYaml(yaml, "worker.yaml");
  if (!node.ok()) return std::string(node.status().message());
  set.ReadYaml(*node, "", &errors);
  if (!errors.empty()) return errors.ToString();
  return options->Validate().ToString();
}

TEST(DaemonOptionsTest, ShippedConfigurationIsValid) {
  DaemonOptions options;
  OptionSet set;
  DeclareOptions(&options, &set);
  auto node = ReadYamlFile(SourcePath("deploy/worker.yaml"));
  ASSERT_TRUE(node.ok()) << node.status();
  ConfigErrors errors;
  set.ReadYaml(*node, "", &errors);
  EXPECT_EQ(errors.ToString(), "");
  EXPECT_EQ(options.Validate().ToString(), "");
  ASSERT_EQ(options.handlers.size(), 1u);
  EXPECT_EQ(options.handlers[0].options.max_concurrency, 2);
}

TEST(DaemonOptionsTest, CommandIsRead) {
  DaemonOptions options;
  EXPECT_EQ(Problems("queues: [q]\nhandlers:\n  - type: t\n    command: [/bin/cat, \"-\"]\n    payload: file\n"
                     "    reject_exit_codes: [1, 2]\n    environment:\n      A: b\n    kill_grace: 1s\n",
                     &options),
            "");
  const CommandOptions& command = options.handlers.at(0).command;
  EXPECT_THAT(command.command, ::testing::ElementsAre("/bin/cat", "-"));
  EXPECT_TRUE(command.payload_in_file);
  EXPECT_THAT(command.reject_exit_codes, ::testing::ElementsAre(1, 2));
  EXPECT_EQ(command.environment.at(0).second, "b");
  EXPECT_EQ(command.kill_grace, absl::Seconds(1));
}

TEST(DaemonOptionsTest, PluginOptionsBecomeJson) {
  DaemonOptions options;
  EXPECT_EQ(
      Problems("queues: [q]\nhandlers:\n  - plugin: /p.so\n    options:\n      folders: [/a]\n      n: 3\n", &options),
      "");
  EXPECT_EQ(options.handlers.at(0).options_json, R"({"folders":["/a"],"n":3})");
}

TEST(DaemonOptionsTest, WhatAPluginsOptionsQuoteIsText) {
  DaemonOptions options;
  EXPECT_EQ(
      Problems("queues: [q]\nhandlers:\n  - plugin: /p.so\n    options:\n      zip: \"01234\"\n      n: \"3\"\n"
               "      word: 'true'\n      none: \"null\"\n      nothing: null\n      yes: yes\n      on: true\n"
               "      day: 2027-01-15\n      version: 1.10\n      long: 12345678901234567890123\n      less: -3\n",
               &options),
      "");
  EXPECT_EQ(options.handlers.at(0).options_json,
            R"({"zip":"01234","n":"3","word":"true","none":"null","nothing":null,"yes":"yes","on":true,)"
            R"("day":"2027-01-15","version":1.10,"long":12345678901234567890123,"less":-3})");
  // What --print-config shows means the same.
  DaemonOptions second;
  EXPECT_EQ(Problems("queues: [q]\nhandlers:\n" + EmitYaml(options.handlers_node, 2), &second), "");
  EXPECT_EQ(second.handlers.at(0).options_json, options.handlers.at(0).options_json);
}

TEST(DaemonOptionsTest, EnvironmentSetsEmptiesAndRemoves) {
  DaemonOptions options;
  EXPECT_EQ(Problems("queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n    environment:\n      LANG:\n"
                     "      TZ: \"\"\n      PORT: 0080\n",
                     &options),
            "");
  const auto& environment = options.handlers.at(0).command.environment;
  ASSERT_EQ(environment.size(), 3u);
  EXPECT_EQ(environment[0].second, std::nullopt);
  EXPECT_EQ(environment[1].second, "");
  EXPECT_EQ(environment[2].second, "0080");
}

TEST(DaemonOptionsTest, EnvironmentExpandsTheWorkersVariables) {
  const auto value_or_problem = [](const std::string& value) {
    DaemonOptions options;
    const std::string problems =
        Problems("queues: [q]\nhandlers: [{type: t, command: [x], environment: {V: '" + value + "'}}]", &options);
    return problems.empty() ? options.handlers.at(0).command.environment.at(0).second.value() : problems;
  };
  setenv("DATABASE_HOST", "db", 1);
  EXPECT_EQ(value_or_problem("pa$$w@${DATABASE_HOST}/$${X}"), "pa$$w@db/${X}");
  unsetenv("DATABASE_HOST");
  EXPECT_THAT(value_or_problem("${DATABASE_HOST}"), HasSubstr("${DATABASE_HOST}, which is not set"));
  EXPECT_THAT(value_or_problem("${A:-b}"), HasSubstr("invalid reference"));
  EXPECT_THAT(value_or_problem("/opt/bin:$PATH"), HasSubstr("write ${PATH}"));
}

TEST(DaemonOptionsTest, NoLimitOfTheResultIsTheBrokers) {
  DaemonOptions options;
  EXPECT_EQ(Problems("queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n    result_max: 0\n", &options), "");
  EXPECT_EQ(options.handlers.at(0).command.result_max, 16u << 20);
}

TEST(DaemonOptionsTest, NamesThatTheBrokerWouldRefuseAreNamed) {
  DaemonOptions options;
  EXPECT_THAT(Problems("queues: [q]\nhandlers:\n  - type: \"a b\"\n    command: [/bin/cat]\n", &options),
              HasSubstr("type may contain only A-Z a-z 0-9 . _ : - /, got 'a b'"));
  DaemonOptions other;
  EXPECT_THAT(Problems("queues: [\"q q\"]\nhandlers:\n  - type: t\n    command: [/bin/cat]\n", &other),
              HasSubstr("queues: a name may contain"));
}

TEST(DaemonOptionsTest, LabelsAreRead) {
  DaemonOptions options;
  EXPECT_EQ(Problems("queues: [q]\nlabels:\n  gpu: yes\n  zone: eu-1\nhandlers:\n  - plugin: /p.so\n", &options), "");
  EXPECT_THAT(options.worker.labels,
              ::testing::ElementsAre(::testing::Pair("gpu", "yes"), ::testing::Pair("zone", "eu-1")));
  DaemonOptions list, value, name;
  EXPECT_THAT(Problems("queues: [q]\nlabels: [gpu]\nhandlers:\n  - plugin: /p.so\n", &list),
              HasSubstr("worker.yaml:2: labels: expected a mapping"));
  EXPECT_THAT(Problems("queues: [q]\nlabels:\n  gpu: [a]\nhandlers:\n  - plugin: /p.so\n", &value),
              HasSubstr("labels: gpu must have a value"));
  EXPECT_THAT(Problems("queues: [q]\nlabels:\n  \"g u\": a\nhandlers:\n  - plugin: /p.so\n", &name),
              HasSubstr("labels: a key may contain"));
}

// What CheckHandlers says of one handler.
std::string CheckOf(const std::string& handler) {
  DaemonOptions options;
  EXPECT_EQ(Problems("queues: [q]\nhandlers:\n" + handler, &options), "");
  return CheckHandlers(options.handlers).ToString();
}

TEST(DaemonOptionsTest, ProgramsHaveToBeThereAndExecutable) {
  EXPECT_EQ(CheckOf("  - type: t\n    command: [/bin/sh]\n"), "");
  EXPECT_EQ(CheckOf("  - type: t\n    command: [sh]\n"), "") << "in a folder of PATH";
  EXPECT_EQ(CheckOf("  - type: t\n    command: [./sh]\n    directory: /bin\n"), "");
  EXPECT_THAT(CheckOf("  - type: t\n    command: [/no/such/program]\n"),
              HasSubstr("worker.yaml:3: handlers[0]: cannot run /no/such/program: No such file"));
  EXPECT_THAT(CheckOf("  - type: t\n    command: [no-such-program]\n"), HasSubstr("not found in PATH"));
  EXPECT_THAT(CheckOf("  - type: t\n    command: [/bin]\n"), HasSubstr("cannot run /bin: not a regular file"));
  EXPECT_THAT(CheckOf("  - type: t\n    command: [./sh]\n    directory: /etc\n"), HasSubstr("cannot run /etc/./sh"));
  EXPECT_THAT(CheckOf("  - type: t\n    command: [sh]\n    directory: /no/such\n"),
              HasSubstr("directory: /no/such is not a directory"));
  EXPECT_THAT(CheckOf("  - type: t\n    command: [" + SourcePath("README.md") + "]\n"),
              HasSubstr("make it executable (chmod +x)"));
}

TEST(DaemonOptionsTest, ScriptsNeedTheirInterpreter) {
  const testing::TempFolder folder;
  const auto check = [&](const std::string& first_line) {
    std::ofstream(folder / "run", std::ios::binary) << first_line << "exit\r\n";
    chmod((folder / "run").c_str(), 0700);
    return CheckOf("  - type: t\n    command: [run]\n    environment:\n      PATH: " + folder.path() + "\n");
  };
  EXPECT_EQ(check("#! /bin/sh -e\n"), "");
  EXPECT_THAT(check("#!/bin/sh\r\n"), HasSubstr("Windows line endings (CRLF); convert them to LF"));
  EXPECT_THAT(check("#!/usr/bin/env python3\r\n"), HasSubstr("(CRLF)"));
  EXPECT_THAT(check("#!/no/such/shell -e\n"), HasSubstr("bad interpreter /no/such/shell: No such file"));
}

TEST(DaemonOptionsTest, ACommandThatIsALineIsToldAsAList) {
  const std::pair<const char*, const char*> cases[] = {
      {"cat foo", "[cat, foo]"},
      {"sort -k 1,2", "[sort, \"-k\", \"1,2\"]"},
      {"tr a-z A-Z | head", "[sh, -c, \"tr a-z A-Z | head\"]"},
      {"[\"cat foo\"]", "[cat, foo]"},
  };
  for (const auto& [line, list] : cases) {
    EXPECT_THAT(
        CheckOf(std::string("  - type: t\n    command: ") + line + "\n"),
        HasSubstr(std::string("handlers[0]: command: expected a list of the program and its arguments: ") + list));
  }
  // A blank in a path makes no line.
  const testing::TempFolder folder;
  std::ofstream(folder / "my tool") << "exit\n";
  for (const char* rest : {"", ", --fast"}) {
    EXPECT_THAT(CheckOf("  - type: t\n    command: [\"" + folder / "my tool" + "\"" + rest + "]\n"),
                HasSubstr("my tool: Permission denied; make it executable"));
  }
  EXPECT_THAT(CheckOf("  - type: t\n    command: [\"/no/my tool\", --fast]\n"), HasSubstr("No such file"));
  EXPECT_EQ(CheckOf("  - type: t\n    command: cat\n"), "");
  EXPECT_EQ(CheckOf("  - type: t\n    command: cat, foo\n"), "");
}

TEST(DaemonOptionsTest, PluginsHaveToLoadAndToBeSome) {
  EXPECT_THAT(CheckOf("  - plugin: /no/such.so\n"), HasSubstr("handlers[0]: cannot load the plug-in /no/such.so"));
  EXPECT_THAT(CheckOf("  - plugin: " + SourcePath("README.md") + "\n"), HasSubstr("cannot load the plug-in"));
  EXPECT_THAT(CheckOf("  - plugin: libm.so.6\n"),
              HasSubstr("is not a plug-in: it does not define penstock_plugin_init"));
  EXPECT_EQ(CheckOf("  - plugin: " + LambdaPluginPath() + "\n"), "");
}

TEST(DaemonOptionsTest, MistakesNameTheirLine) {
  struct Case {
    const char* yaml;
    const char* problem;
  };
  const Case cases[] = {
      {"queues: [q]\n", "handlers: configure at least one"},
      {"queues: [q]\nhandlers: x\n", "worker.yaml:2"},
      {"queues: [q]\nhandlers:\n  - type: t\n", "worker.yaml:3: handlers[0]: set one of plugin, command and http"},
      {"queues: [q]\nhandlers:\n  - command: [x]\n", "requires a type"},
      {"queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n  - type: t\n    command: [y]\n",
       "worker.yaml:5: handlers[1]: type t already has a handler"},
      {"queues: [q]\nhandlers:\n  - type: t\n    comand: [x]\n", "comand"},
      {"queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n    reject_exit_codes: [0]\n", "invalid exit code"},
      {"queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n    memory_max: 512\n",
       "worker.yaml:3: handlers[0]: memory_max: 512 bytes is too small"},
      {"queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n    memory_max: 1000kB\n", "a size such as 512MiB"},
      {"queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n    open_files_max: 3\n",
       "open_files_max: must be at least 4"},
      {"queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n    environment: [A=b]\n",
       "expected a mapping of NAME: value"},
      {"queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n    environment:\n      A=B: c\n",
       "worker.yaml:6: handlers[0]: environment: 'A=B' is not a valid variable name"},
      {"queues: [q]\nhandlers:\n  - type: t\n    command: [x]\n    environment:\n      A: [b]\n",
       "'A' must be a single value"},
      {"handlers:\n  - plugin: /p.so\n", "queues: must list at least one queue"},
  };
  for (const Case& test : cases) {
    DaemonOptions options;
    EXPECT_THAT(Problems(test.yaml, &options), HasSubstr(test.problem)) << test.yaml;
  }
}

}  // namespace
}  // namespace penstock
