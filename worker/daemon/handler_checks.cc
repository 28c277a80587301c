// Whether what the configuration names is there and can be run.

#include <dlfcn.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "worker/daemon/daemon_options.h"
#include "worker/daemon/environment.h"
#include "worker/plugin.h"

namespace penstock {
namespace {

// What a path means to a program that runs in `directory`.
std::string From(const std::string& directory, const std::string& path) {
  return directory.empty() || path.starts_with('/') ? path : directory + "/" + path;
}

// What is wrong with the first line of a script, of which the kernel only says that there is no such file.
std::string ProblemOfInterpreter(const std::string& path) {
  std::string line;
  std::ifstream file(path, std::ios::binary);
  line.resize(256);
  file.read(line.data(), static_cast<std::streamsize>(line.size()));
  line.resize(static_cast<size_t>(file.gcount()));
  if (!line.starts_with("#!")) return "";
  line.resize(std::min(line.find('\n'), line.size()));
  const size_t begin = std::min(line.find_first_not_of(" \t", 2), line.size());
  const std::string interpreter = line.substr(begin, line.find_first_of(" \t", begin) - begin);
  if (interpreter.ends_with('\r') || (interpreter.ends_with("/env") && line.ends_with('\r'))) {
    return fmt::format("cannot run {}: it has Windows line endings (CRLF); convert them to LF", path);
  }
  if (!interpreter.starts_with('/') || access(interpreter.c_str(), X_OK) == 0) return "";
  return fmt::format("cannot run {}: bad interpreter {}: {}", path, interpreter, strerror(errno));
}

// What is wrong with a program at a path; empty: nothing.
std::string ProblemOfFile(const std::string& path) {
  struct stat info;
  if (stat(path.c_str(), &info) != 0) return fmt::format("cannot run {}: {}", path, strerror(errno));
  if (!S_ISREG(info.st_mode)) return fmt::format("cannot run {}: not a regular file", path);
  if (access(path.c_str(), X_OK) != 0) {
    return fmt::format("cannot run {}: {}; make it executable (chmod +x)", path, strerror(errno));
  }
  return ProblemOfInterpreter(path);
}

std::string ProblemOfCommand(const CommandOptions& options) {
  if (!options.directory.empty()) {
    struct stat info;
    if (stat(options.directory.c_str(), &info) != 0 || !S_ISDIR(info.st_mode) ||
        access(options.directory.c_str(), X_OK) != 0) {
      return fmt::format("directory: {} is not a directory that this user can access", options.directory);
    }
  }
  const std::string& program = options.command.front();
  if (program.empty()) return "command: the program's name is empty";
  if (program.find('/') != std::string::npos) return ProblemOfFile(From(options.directory, program));
  // As execvp looks for it, in the variable that the program gets.
  const std::map<std::string, std::string> variables = ConfiguredVariables(options);
  const auto path_variable = variables.find("PATH");
  const std::string path = path_variable != variables.end() ? path_variable->second : "/bin:/usr/bin";
  std::string found_problem;
  const std::vector<std::string> folders = absl::StrSplit(path, ':');
  for (const std::string& folder : folders) {
    const std::string file = From(options.directory, (folder.empty() ? "." : folder) + "/" + program);
    const std::string problem = ProblemOfFile(file);
    if (problem.empty()) return "";
    if (found_problem.empty() && access(file.c_str(), F_OK) == 0) found_problem = problem;
  }
  if (!found_problem.empty()) return found_problem;
  return fmt::format("cannot run {}: not found in PATH ({}); use an absolute path", program, path);
}

std::string ProblemOfPlugin(const std::string& path) {
  void* const library = dlopen(path.c_str(), RTLD_NOW | RTLD_LOCAL);
  if (library == nullptr) return fmt::format("cannot load the plug-in {}: {}", path, dlerror());
  // Not closed: plug-ins are never unloaded (worker/plugin.h).
  if (dlsym(library, PENSTOCK_PLUGIN_INIT_SYMBOL) == nullptr) {
    return fmt::format("{} is not a plug-in: it does not define {}; see worker/plugin.h", path,
                       PENSTOCK_PLUGIN_INIT_SYMBOL);
  }
  return "";
}

// The list that a line was meant to be, as a shell would read it.
std::string ListOf(const std::string& line) {
  if (line.find_first_of("|&;<>()$`\\\"'*?[]#~=%\n") != std::string::npos) {
    return fmt::format("[sh, -c, {}]", QuoteYaml(line));
  }
  std::vector<std::string> words;
  for (absl::string_view word : absl::StrSplit(line, ' ', absl::SkipEmpty())) words.push_back(QuoteYaml(ToStd(word)));
  return fmt::format("[{}]", fmt::join(words, ", "));
}

std::string ProblemOfHttp(const push::Options& options) {
  if (const absl::Status status = push::CheckFiles(options); !status.ok()) return std::string(status.message());
  CommandOptions token;
  token.command = options.token_command;
  return token.command.empty() ? "" : ProblemOfCommand(token);
}

std::string ProblemOfHandler(const HandlerEntry& entry) {
  if (entry.http) return ProblemOfHttp(*entry.http);
  if (!entry.plugin.empty()) return ProblemOfPlugin(entry.plugin);
  const std::string problem = ProblemOfCommand(entry.command);
  const std::string& program = entry.command.command.front();
  // A list of several, or a program that is there, may have a blank in its path.
  const bool is_list = entry.command_line.empty() && entry.command.command.size() > 1;
  if (problem.empty() || program.find(' ') == std::string::npos || is_list ||
      access(From(entry.command.directory, program).c_str(), F_OK) == 0) {
    return problem;
  }
  return fmt::format("command: expected a list of the program and its arguments: {}",
                     ListOf(entry.command_line.empty() ? program : entry.command_line));
}

}  // namespace

ConfigErrors CheckHandlers(const std::vector<HandlerEntry>& handlers) {
  ConfigErrors errors;
  for (const HandlerEntry& entry : handlers) {
    const std::string problem = ProblemOfHandler(entry);
    if (!problem.empty()) errors.Add({entry.where, entry.name, problem});
  }
  return errors;
}

}  // namespace penstock
