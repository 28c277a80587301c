#ifndef PENSTOCK_CLIENT_CLI_COMMAND_H_
#define PENSTOCK_CLIENT_CLI_COMMAND_H_

// How commands are added to the program and its groups.

#include <memory>
#include <string>
#include <type_traits>
#include <vector>

#include "CLI/CLI.hpp"
#include "client/cli/arguments.h"
#include "client/cli/calls.h"
#include "client/cli/context.h"
#include "client/cli/exit_code.h"
#include "client/cli/output.h"
#include "client/cli/task_selector.h"
#include "common/random.h"
#include "common/status.h"

namespace penstock::cli {

// A command that was added, and what its options are to fill.
template <class Arguments>
struct Command {
  CLI::App& app;
  Arguments& arguments;
};

// The program, or a group such as `penstock queue`. What the command does that is on the command line goes into
// `action`. Examples are a line each.
class CommandGroup {
 public:
  CommandGroup(CLI::App& app, Action* action) : app_(app), action_(action) {}

  CommandGroup AddGroup(const std::string& name, const std::string& help, const std::string& examples) const {
    CLI::App& group = AddApp(name, help, examples);
    group.require_subcommand(1);
    return {group, action_};
  }

  // `run` (context, arguments) returns an exit code, or a status whose OK is 0.
  template <class Arguments, class Run>
  Command<Arguments> Add(const std::string& name, const std::string& help, const std::string& examples, Run run) const {
    auto arguments = std::make_shared<Arguments>();
    CLI::App& app = AddApp(name, help, examples);
    app.callback([arguments, run, action = action_] {
      *action = [arguments, run](CommandContext& context) -> absl::StatusOr<int> {
        if constexpr (std::is_same_v<decltype(run(context, *arguments)), absl::Status>) {
          RETURN_IF_ERROR(run(context, *arguments));
          return kExitOk;
        } else {
          return run(context, *arguments);
        }
      };
    });
    return {app, *arguments};
  }
  template <class Arguments, class Result>
  Command<Arguments> Add(const std::string& name, const std::string& help, const std::string& examples,
                         Result (*run)(CommandContext&, const Arguments&)) const {
    return Add<Arguments, decltype(run)>(name, help, examples, run);
  }

  // Makes a call for each name that is given, and prints a line of what `say` (request, response) tells. Other options
  // may fill the rest of the request.
  template <class Stub, class Request, class Response, class Say>
  Command<Request> AddForEach(const std::string& name, const std::string& help, const std::string& examples,
                              const std::string& names, const std::string& names_help,
                              Method<Stub, Request, Response> method, Say say) const {
    struct Arguments {
      std::vector<std::string> names;
      Request request;
    };
    const auto run = [method, say](CommandContext& context, const Arguments& given) {
      return context.ForEach(
          given.names, [&](const std::string& one) { return CallAndPrint(context, method, given.request, one, say); });
    };
    const Command<Arguments> command = Add<Arguments>(name, help, examples, run);
    AddNames(command.app, names, &command.arguments.names, names_help);
    return {command.app, command.arguments.request};
  }

  // AddForEach for tasks, which a unique key can also select. `argument` is TASK or WORKFLOW.
  template <class Stub, class Request, class Response, class Say>
  Command<Request> AddForEachTask(const std::string& name, const std::string& help, const std::string& examples,
                                  const std::string& argument, Method<Stub, Request, Response> method, Say say) const {
    struct Arguments {
      TaskSelector tasks;
      Request request;
    };
    const auto run = [method, say](CommandContext& context, const Arguments& given) -> absl::StatusOr<int> {
      if constexpr (std::is_same_v<Request, v1::CancelTaskRequest>) {
        if (!given.tasks.unique_key.empty()) return CancelByKey(context, given.tasks, given.request, say);
      }
      return ForEachTask(context, given.tasks,
                         [&](const std::string& id) { return CallAndPrint(context, method, given.request, id, say); });
    };
    const Command<Arguments> command = Add<Arguments>(name, help, examples, run);
    AddTaskSelector(command.app, &command.arguments.tasks, argument);
    return {command.app, command.arguments.request};
  }

  // `list`: prints all pages of `things`, a row for each of a page's `items`.
  template <class Stub, class Request, class Response, class Item>
  Command<Request> AddList(const std::string& help, const std::string& examples, const std::string& things,
                           Method<Stub, Request, Response> method,
                           const google::protobuf::RepeatedPtrField<Item>& (Response::*items)() const,
                           Row (*row)(const Item&, absl::Time now)) const {
    struct Arguments {
      PageOptions page;
      Request request;
    };
    const auto run = [=](CommandContext& context, const Arguments& given) -> absl::Status {
      ListPrinter list(context, things);
      const auto add = [&](const Item& item) { list.Add(item, row(item, context.Now())); };
      ASSIGN_OR_RETURN(const std::string token, WalkPages(context, given.page, method, given.request, items, add));
      list.Finish(token);
      return absl::OkStatus();
    };
    const Command<Arguments> command = Add<Arguments>("list", help, examples, run);
    AddPageOptions(command.app, &command.arguments.page);
    return {command.app, command.arguments.request};
  }

 private:
  template <class Stub, class Request, class Response, class Say>
  static absl::Status CallAndPrint(CommandContext& context, Method<Stub, Request, Response> method, Request request,
                                   const std::string& name, const Say& say) {
    SetName(name, &request);
    if constexpr (requires { request.request_id(); }) request.set_request_id(RandomHexId());
    ASSIGN_OR_RETURN(const Response response, Call(context, method, request));
    return PrintMessage(context, response, name, [&] { return say(request, response) + "\n"; });
  }

  CLI::App& AddApp(const std::string& name, const std::string& help, const std::string& examples) const {
    CLI::App& app = *app_.add_subcommand(name, help);
    app.footer(examples);
    return app;
  }

  CLI::App& app_;
  Action* action_;
};

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_COMMAND_H_
