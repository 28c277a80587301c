#include "worker/daemon/failure_cause.h"

#include <algorithm>
#include <utility>

#include "re2/re2.h"

namespace penstock {
namespace {

// Matches the start of a line. It matches bytes, because a program's output need not be UTF-8.
class LinePattern {
 public:
  explicit LinePattern(const std::string& pattern) : regex_("^(?:" + pattern + ")", RE2::Latin1) {}

  template <class... Groups>
  bool operator()(const std::string& line, Groups*... groups) const {
    return RE2::PartialMatch(line, regex_, groups...);
  }

 private:
  RE2 regex_;
};

struct TracePatterns {
  // Uncaught exceptions.
  LinePattern jvm_or_dotnet{R"re((?:Exception in thread "main"|Unhandled [eE]xception[.:]) (.+))re"};
  LinePattern php{R"((?:\[[^\]]+\] )?(?:PHP )?(?:Fatal|Parse) error: +(?:Uncaught )?(.+))"};
  LinePattern php_rethrown{R"(Next ([\w\\]+: .+))"};
  LinePattern ruby{R"(\S.*?(?::\d+:in [`'].*?'|\.rb): (.*) \(([A-Z][\w:]*)\)$)"};
  LinePattern ruby_syntax{R"(\S+\.rb:\d+: syntax error)"};
  LinePattern rust_before_1_73{R"(thread '.*' panicked at '(.*?)(?:', \S+:\d+:\d+)?$)"};
  LinePattern rust{R"(thread '.*' (?:\(\d+\) )?panicked at .*:$)"};
  LinePattern cpp{R"(terminate called after throwing an instance of '(.+)')"};
  LinePattern cpp_message{R"(  what\(\): +(.+))"};
  LinePattern runtime_abort{
      R"(panic: |SIG[A-Z]+: |Fatal Python error: |FATAL ERROR: .*memory|Stack overflow\.|Process terminated\. )"};
  LinePattern go_stack{R"(goroutine \d+ .*\[.*\]:$|runtime stack:$)"};
  LinePattern node_caret{R"(\s*\^+$)"};
  LinePattern node_footer{R"(Node\.js v\d+\.\d+\.\d+\S*$)"};

  // Traces that look the same whether the exception was uncaught or only logged.
  LinePattern python{R"((?:  \+ Exception Group )?Traceback \(most recent call last\):$)"};
  LinePattern python_top_frame{R"(  File ".*, in (?:<module>|_run_module_as_main)$)"};
  LinePattern python_exception{R"((?:  \| )?(\S.*))"};
  LinePattern python_group_member{R"( {4,}\| ([\w.]+(?:: .*)?)$)"};
  LinePattern exception{
      R"re((?:Exception in thread ".*?" )?((?:[\w.$\\]*(?:Error|Exception)|fatal error)(?: \[\w+\])?(?::.*)?)$)re"};
  LinePattern mentions_exception{R"(.*(?:Error|Exception): |[a-z]+(?:\.\w+)+: )"};
  LinePattern frame{R"(\s+at (?:.*\)|.*:\d+|.*:line \d+)(?: ~?\[.*\]| \{)?$|\s+from \S.*:\d+|\t.* called at |)"
                    R"(#0 |[sS]tack (?:back)?trace:$)"};
  LinePattern nested_cause{R"((?:Caused by:|\s+\[cause\]:| --->) (.+))"};
  LinePattern listed_cause{R"( {4}(?:\d+: )?(\S.*))"};
  LinePattern trace_body{
      R"(\s|[\]}]+$|#\d+ |--- End of |(?:DETAIL|HINT|CONTEXT|LINE \d+):|\[(?:SQL|parameters): |\(Background on )"};

  // Output around a trace.
  LinePattern log_record{R"(\W?\d+[-/:]\d\d[-/:]\d\d|\{"|(?i:\W?(?:debug|info|warn|warning|error|fatal|critical)\b))"};
  LinePattern error_record{
      R"([\d\W TZ]*(?i:error|fatal|critical)[\]: ]|\S+: (?:line )?\d+: |[a-z][\w.-]*: (?:.+: [A-Z]|\(\d+\) ))"};
  LinePattern wrapper_noise{
      R"(exit status \d+$|npm (?:ERR!|error|notice)|error Command failed with |info Visit https://yarnpkg|)"
      R"(.{0,4}ELIFECYCLE|)"
      R"(g?make(?:\[\d+\])?: (?:\*\*\* \[|Leaving )|\++ |\S+: (?:-c: )?line \d+: `|Try '.* --help' |Bun v\d|)"
      R"((?:\S+: line \d+: +\d+ )?Aborted(?:$|  | \(core)|\(Use `node --trace-|note: run with `RUST_BACKTRACE)"};
};

// Reads output line by line and keeps the best summary so far.
class CauseFinder {
 public:
  explicit CauseFinder(const TracePatterns& patterns) : is_(patterns) {}

  void Add(const std::string& line) {
    if (++exception_age_ > kMessageLinesMax) exception_.clear();
    if (ReadAnnouncedLine(line) || ReadCrash(line) || ReadTrace(line)) return;
    if (is_.wrapper_noise(line)) {
      if (first_noise_.empty()) first_noise_ = line;
    } else {
      ReadText(line);
    }
  }

  std::string Summary() const {
    if (message_.empty()) return first_noise_;
    std::string summary = message_;
    if (summary.find(root_cause_) == std::string::npos) summary += "; caused by " + root_cause_;
    if (!continuation_.empty()) summary += " ... " + continuation_;
    return summary;
  }

 private:
  // The most lines that an exception's message is assumed to have.
  static constexpr int kMessageLinesMax = 40;

  // Where the current message came from, which decides whether later text replaces it.
  enum class Source {
    kText,
    kTrace,           // possibly handled: any text after the trace replaces it
    kTopLevelPython,  // later text may be the rest of its message or a new error, so both are kept
    kCrash,           // only another error replaces it
  };
  enum class Expect { kNothing, kPythonFirstFrame, kPythonException, kRustMessage, kNodeValue, kCauseList };

  void Set(Source source, std::string message) {
    source_ = source;
    message_ = std::move(message);
    root_cause_.clear();
    continuation_.clear();
  }

  // Handles a line whose meaning follows from the lines before it.
  bool ReadAnnouncedLine(const std::string& line) {
    std::string text;
    switch (std::exchange(expect_, Expect::kNothing)) {
      case Expect::kNothing:
        break;
      case Expect::kPythonFirstFrame:
        source_ = is_.python_top_frame(line) ? Source::kTopLevelPython : Source::kTrace;
        [[fallthrough]];
      case Expect::kPythonException:
        if (is_.python_exception(line, &text)) {
          Set(source_, text);
          exception_.clear();
          exception_age_ = 0;
        } else {
          expect_ = Expect::kPythonException;
        }
        return true;
      case Expect::kRustMessage:
        // Joining a panicked thread panics again, without the message.
        if (source_ != Source::kCrash || !line.ends_with("Any { .. }")) Set(Source::kCrash, "panic: " + line);
        return true;
      case Expect::kNodeValue:
        thrown_value_ = line;
        break;
      case Expect::kCauseList:
        if (!is_.listed_cause(line, &root_cause_)) break;
        expect_ = Expect::kCauseList;
        return true;
    }
    return false;
  }

  bool ReadCrash(const std::string& line) {
    std::string text;
    std::string type;
    const bool crashed = source_ == Source::kCrash;
    if (is_.jvm_or_dotnet(line, &text) || is_.php(line, &text) || is_.cpp(line, &text)) {
      Set(Source::kCrash, text);
    } else if (crashed && is_.cpp_message(line, &text)) {
      message_ += ": " + text;
    } else if (crashed && is_.php_rethrown(line, &text)) {
      if (root_cause_.empty()) root_cause_ = message_;
      message_ = text;
    } else if (is_.ruby(line, &text, &type)) {
      // Ruby prints each cause in the same format as the exception.
      if (crashed) {
        root_cause_ = type + ": " + text;
      } else {
        Set(Source::kCrash, type + ": " + text);
      }
    } else if (is_.rust_before_1_73(line, &text)) {
      Set(Source::kCrash, "panic: " + text);
    } else if (is_.rust(line)) {
      expect_ = Expect::kRustMessage;
    } else if (is_.runtime_abort(line) || is_.ruby_syntax(line)) {
      Set(Source::kCrash, line);
    } else if (is_.go_stack(line)) {
      if (!crashed) Set(Source::kCrash, exception_.empty() ? message_ : exception_);
    } else if (is_.node_footer(line)) {
      if (!thrown_value_.empty()) message_ = std::exchange(thrown_value_, "");
      source_ = Source::kCrash;
    } else {
      return false;
    }
    exception_.clear();
    return true;
  }

  bool ReadTrace(const std::string& line) {
    if (is_.python(line)) {
      expect_ = Expect::kPythonFirstFrame;
    } else if (is_.node_caret(line)) {
      expect_ = Expect::kNodeValue;
    } else if (line == "Caused by:") {
      source_ = Source::kTrace;
      expect_ = Expect::kCauseList;
    } else if (is_.frame(line) || is_.nested_cause(line)) {
      if (!exception_.empty()) message_ = std::exchange(exception_, "");
      if (source_ == Source::kText) source_ = Source::kTrace;
      is_.nested_cause(line, &root_cause_);
    } else {
      return source_ != Source::kText && (is_.python_group_member(line, &root_cause_) || is_.trace_body(line));
    }
    return true;
  }

  void ReadText(const std::string& line) {
    if (is_.exception(line, &exception_)) {
      exception_age_ = 0;
    } else if (source_ == Source::kCrash && !is_.error_record(line)) {
      return;
    } else if (source_ == Source::kTopLevelPython && exception_age_ <= kMessageLinesMax && !is_.log_record(line)) {
      continuation_ = line;
      return;
    } else if (is_.mentions_exception(line)) {
      exception_.clear();  // Stack frames that follow belong to this line.
    }
    Set(Source::kText, line);
  }

  const TracePatterns& is_;
  Source source_ = Source::kText;
  Expect expect_ = Expect::kNothing;
  std::string message_;
  std::string root_cause_;
  std::string continuation_;
  std::string exception_;     // becomes the message if stack frames follow
  int exception_age_ = 0;     // in lines
  std::string thrown_value_;  // becomes the message if Node.js's footer follows
  std::string first_noise_;
};

// Drops trailing blanks, and text that a carriage return overwrote, such as a progress bar.
std::string_view VisiblePart(std::string_view line) {
  line = line.substr(0, line.find_last_not_of(" \t\r") + 1);
  return line.substr(line.rfind('\r') + 1);
}

}  // namespace

std::string FindFailureCause(std::string_view output) {
  static const auto* const patterns = new TracePatterns;
  CauseFinder finder(*patterns);
  while (!output.empty()) {
    const std::string_view line = output.substr(0, output.find('\n'));
    output.remove_prefix(std::min(output.size(), line.size() + 1));
    if (const std::string_view visible = VisiblePart(line); !visible.empty()) finder.Add(std::string(visible));
  }
  return finder.Summary();
}

}  // namespace penstock
