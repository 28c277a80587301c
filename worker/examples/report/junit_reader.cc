#include "worker/examples/report/junit_reader.h"

#include <expat.h>

#include <functional>
#include <optional>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "worker/examples/report/html_text.h"
#include "worker/examples/report/junit_case.h"
#include "worker/examples/report/junit_elements.h"
#include "worker/examples/report/junit_suites.h"
#include "worker/examples/report/xml_cleaner.h"

namespace penstock::report {
namespace {

constexpr size_t kFeedBytesMax = 1 << 20;  // Expat counts a piece with int.
constexpr uint64_t kPendingBytesMax = 2 * JunitReader::kTagBytesMax;
constexpr size_t kFailedKeptMax = 100'000;  // by hash, for teardowns that fail afterwards

}  // namespace

class JunitReader::Impl {
 public:
  Impl(const Options& options, ReportBuilder* builder)
      : options_(options),
        builder_(builder),
        encoding_(options.encoding),
        suites_(options.name, options.suite_filter, builder),
        parser_(XML_ParserCreate(encoding_.empty() ? nullptr : encoding_.c_str())) {
    XML_SetUserData(parser_, this);
    XML_SetXmlDeclHandler(parser_, [](void* self, const XML_Char*, const XML_Char* encoding, int) {
      if (encoding != nullptr && Self(self)->encoding_.empty()) Self(self)->Declare(encoding);
    });
    XML_SetElementHandler(
        parser_,
        [](void* self, const XML_Char* tag, const XML_Char** attributes) { Self(self)->Start(tag, attributes); },
        [](void* self, const XML_Char*) { Self(self)->End(); });
    XML_SetCharacterDataHandler(parser_, [](void* self, const XML_Char* text, int size) {
      Self(self)->Text({text, static_cast<size_t>(size)});
    });
    XML_SetStartDoctypeDeclHandler(parser_, [](void* self, const XML_Char*, const XML_Char*, const XML_Char*, int) {
      Self(self)->Refuse("a DOCTYPE is not allowed in JUnit XML");
    });
  }
  ~Impl() { XML_ParserFree(parser_); }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  absl::Status Feed(std::string_view piece, bool complete) {
    clean_.clear();
    cleaner_.Feed(piece, complete, &clean_);
    return Parse(clean_);
  }

  absl::Status Finish() {
    RETURN_IF_ERROR(Feed("", /*complete=*/true));
    if (fed_ == 0) return ErrorAt(1, 0, "the file is empty");
    if (XML_Parse(parser_, nullptr, 0, XML_TRUE) != XML_STATUS_OK) return Error();
    WarnOfTimes();
    suites_.Finish();
    return absl::OkStatus();
  }

  DecimalMark decimal_mark() const { return decimal_mark_; }

 private:
  static Impl* Self(void* self) { return static_cast<Impl*>(self); }

  absl::Status Parse(std::string_view text) {
    while (!text.empty()) {
      const std::string_view part = text.substr(0, kFeedBytesMax);
      text.remove_prefix(part.size());
      fed_ += part.size();
      if (XML_Parse(parser_, part.data(), static_cast<int>(part.size()), XML_FALSE) != XML_STATUS_OK) return Error();
      // Expat keeps a tag until it has seen its end. It looks for that only each time that it has twice as much, and
      // does not tell its place (-1) when it has not looked.
      if (const XML_Index place = XML_GetCurrentByteIndex(parser_); place >= 0) done_ = static_cast<uint64_t>(place);
      if (fed_ - done_ > kPendingBytesMax) {
        Refuse(fmt::format("a tag is longer than {} MiB", kTagBytesMax >> 20));
        return Error();
      }
    }
    return absl::OkStatus();
  }

  // Remembers the first reason and makes the parser return an error.
  void Stop(absl::Status why) {
    if (!stopped_.ok()) return;
    stopped_ = std::move(why);
    XML_StopParser(parser_, XML_FALSE);
  }
  void Refuse(std::string_view why) { Stop(ErrorHere(why)); }

  void Declare(std::string_view encoding) {
    encoding_ = CutUtf8(encoding, 40);
    // Only a byte order mark can precede the declaration. Expat checks that of UTF-16, but not the 3 bytes of UTF-8.
    if (XML_GetCurrentByteIndex(parser_) == 3 && !absl::EqualsIgnoreCase(encoding_, "UTF-8")) {
      Refuse(Explain(XML_ERROR_INCORRECT_ENCODING));
    }
  }

  absl::Status Error() const { return stopped_.ok() ? ErrorHere(Explain(XML_GetErrorCode(parser_))) : stopped_; }

  std::string Explain(XML_Error code) const {
    switch (code) {
      case XML_ERROR_UNKNOWN_ENCODING:
        return fmt::format("unsupported encoding '{}'; save the file as UTF-8, and declare that", encoding_);
      case XML_ERROR_INCORRECT_ENCODING:
        return fmt::format("the file declares the encoding '{}', but has another; correct the declaration", encoding_);
      case XML_ERROR_SYNTAX:
      case XML_ERROR_INVALID_TOKEN:  // also for a byte that the encoding does not have
        return fmt::format("{}; expected XML in {}", XML_ErrorString(code),
                           cleaner_.is_utf16() ? "UTF-16 without color codes or other control characters, or in UTF-8"
                           : encoding_.empty() ? "UTF-8, or in UTF-16 with a byte order mark"
                                               : encoding_);
      case XML_ERROR_NO_ELEMENTS:
      case XML_ERROR_UNCLOSED_TOKEN:
      case XML_ERROR_UNCLOSED_CDATA_SECTION:
      case XML_ERROR_PARTIAL_CHAR:
        return "the file is truncated: it ends before its last element is closed";
      case XML_ERROR_JUNK_AFTER_DOC_ELEMENT:
      case XML_ERROR_MISPLACED_XML_PI:
        return "unexpected content after the end of the document; pass concatenated documents as separate files";
      default:
        return XML_ErrorString(code);
    }
  }

  // Expat counts columns from 0.
  absl::Status ErrorAt(XML_Size line, XML_Size column, std::string_view why) const {
    return absl::InvalidArgumentError(
        fmt::format("{}:{}:{}: {}", options_.name, line + cleaner_.lines_left_out(), column + 1, why));
  }
  absl::Status ErrorHere(std::string_view why) const {
    return ErrorAt(XML_GetCurrentLineNumber(parser_), XML_GetCurrentColumnNumber(parser_), why);
  }

  void Warn(std::string_view what) {
    builder_->Warn(fmt::format("{}: {}.", options_.name, what), /*may_hide_failures=*/false);
  }

  void Start(std::string_view tag, const XML_Char** list) {
    if (!stopped_.ok()) return;  // Expat may still deliver what it has parsed.
    const Element element = ElementOf(tag);
    const Attributes attributes(list);
    if (stack_.empty() && element != Element::kSuites && element != Element::kSuite) {
      return Refuse(fmt::format(
          "this is not JUnit XML: the root element is <{}> instead of <testsuites> or <testsuite>", CutUtf8(tag, 100)));
    }
    if (stack_.size() == static_cast<size_t>(kDepthMax)) {
      return Refuse(fmt::format("elements are nested deeper than {}", kDepthMax));
    }
    const Element parent = stack_.empty() ? Element::kOther : stack_.back();
    stack_.push_back(element);
    switch (element) {
      case Element::kSuites:
      case Element::kSuite:
        LearnMark(attributes["time"]);
        return suites_.Enter(element, attributes);
      case Element::kCase:
        if (case_) return Refuse("a <testcase> is nested inside another <testcase>");
        case_has_time_ = !attributes["time"].empty();
        case_.emplace(builder_->limits(), suites_.NameFor(attributes["classname"]), attributes,
                      ReadTime(attributes["time"]));
        return;
      case Element::kOther:
        return;
      default:
        // What went wrong outside of any case, for instance when the suite was set up.
        if (!case_ && parent == Element::kSuite && (element == Element::kFailure || element == Element::kError)) {
          case_is_suite_ = true;
          case_has_time_ = false;
          case_.emplace(builder_->limits(), suites_.NameFor(""));
        }
        if (case_) case_->BeginElement(element, attributes);
    }
  }

  void End() {
    if (!stopped_.ok()) return;
    const Element element = stack_.back();
    stack_.pop_back();
    switch (element) {
      case Element::kSuites:
      case Element::kSuite:
        return suites_.Leave(ReadTime(suites_.UncountedTime()));
      case Element::kCase:
        return LeaveCase();
      case Element::kOther:
        return;
      default:
        if (case_) case_->EndElement(element);
        if (case_is_suite_) LeaveCase();
    }
  }

  void Text(std::string_view text) {
    if (!case_ || !stopped_.ok()) return;
    const Element element = stack_.back();
    if (element != Element::kCase && element != Element::kOther) case_->Text(text);
  }

  void LeaveCase() {
    case_is_suite_ = false;
    TestCase test = case_->Finish();
    suites_.Count(test, case_has_time_, case_->skipped_with_suite());
    case_.reset();
    if (!suites_.Wanted(test.suite)) return;
    if (test.broken()) {
      const size_t name = std::hash<std::string>()(test.class_name + '\0' + test.name);
      // Only once, so that its text does not grow without end.
      if (test.message.find("teardown") != std::string::npos && failed_.erase(name) > 0) {
        return builder_->AddToFailure(std::move(test));
      }
      if (failed_.size() < kFailedKeptMax) failed_.insert(name);
    }
    builder_->Add(std::move(test));
  }

  // Each time that tells its decimal mark tells it of the next ones, too.
  void LearnMark(std::string_view time) {
    const DecimalMark mark = MarkOf(time);
    if (mark == DecimalMark::kUnknown) return;
    if (decimal_mark_ != DecimalMark::kUnknown && decimal_mark_ != mark) marks_differ_ = true;
    decimal_mark_ = mark;
  }

  absl::Duration ReadTime(std::string_view time) {
    if (time.empty()) return absl::ZeroDuration();
    LearnMark(time);
    const bool needs_mark = NeedsMark(time);
    if (needs_mark && decimal_mark_ == DecimalMark::kUnknown && options_.look_ahead != nullptr && !looked_ahead_) {
      looked_ahead_ = true;
      const absl::StatusOr<DecimalMark> mark = options_.look_ahead();
      if (!mark.ok()) Stop(mark.status());
      decimal_mark_ = mark.value_or(DecimalMark::kUnknown);
    }
    const std::optional<absl::Duration> read = ParseCaseTime(time, decimal_mark_);
    if (!read.has_value()) {
      if (unreadable_times_++ == 0) unreadable_time_ = CutUtf8(time, 40);
      return absl::ZeroDuration();
    }
    // A single point is the decimal mark unless others say otherwise; a single comma is so in half of the world.
    const bool guessed = decimal_mark_ == DecimalMark::kUnknown && time.find(',') != std::string_view::npos;
    if (needs_mark && guessed_time_.empty() && (guessed || marks_differ_)) {
      guessed_time_ = fmt::format("{} is read as {} s", CutUtf8(time, 40), absl::ToDoubleSeconds(*read));
    }
    return *read;
  }

  void WarnOfTimes() {
    if (unreadable_times_ > 0) {
      Warn(fmt::format("{} cannot be read, such as '{}'", ShowCount(unreadable_times_, "time", "times"),
                       unreadable_time_));
    }
    if (!guessed_time_.empty()) {
      Warn(fmt::format("the comma in its durations could be a thousands or a decimal separator: {}", guessed_time_));
    }
  }

  const Options options_;
  ReportBuilder* const builder_;
  XmlCleaner cleaner_;
  std::string clean_;     // the piece at hand, without what XML forbids
  std::string encoding_;  // given or declared

  std::vector<Element> stack_;  // the open elements
  absl::Status stopped_;        // why, if we did it
  uint64_t fed_ = 0;
  uint64_t done_ = 0;  // of what was fed, parsed

  JunitSuites suites_;
  std::optional<JunitCase> case_;
  bool case_is_suite_ = false;  // made up for a problem that stands directly in a suite
  bool case_has_time_ = false;
  std::unordered_set<size_t> failed_;  // names of failed cases, hashed

  DecimalMark decimal_mark_ = DecimalMark::kUnknown;
  bool marks_differ_ = false;
  bool looked_ahead_ = false;
  std::string guessed_time_;  // the first, in words
  std::string unreadable_time_;
  uint64_t unreadable_times_ = 0;

  XML_Parser parser_;
};

JunitReader::JunitReader(const Options& options, ReportBuilder* builder)
    : impl_(std::make_unique<Impl>(options, builder)) {}
JunitReader::~JunitReader() = default;
absl::Status JunitReader::Feed(std::string_view piece) { return impl_->Feed(piece, /*complete=*/false); }
absl::Status JunitReader::Finish() { return impl_->Finish(); }
DecimalMark JunitReader::decimal_mark() const { return impl_->decimal_mark(); }

}  // namespace penstock::report
