#include "worker/steps/error_codec.h"

#include <cxxabi.h>

#include <algorithm>
#include <any>
#include <filesystem>
#include <future>
#include <ios>
#include <memory>
#include <set>
#include <system_error>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/cord.h"
#include "common/coding.h"
#include "common/mutex.h"
#include "common/text.h"
#include "worker/exception_message.h"
#include "worker/exception_types.h"
#include "worker/steps/exceptions.h"

namespace penstock::steps {
namespace {

// The name of a class, without what depends on the build or on how it was thrown.
std::string ClassName(const std::type_info& type) {
  std::string name = internal::ReadableTypeName(type);
  for (const std::string_view wrapper : {"std::_Nested_exception<", "std::__nested<", "penstock::steps::Restored<"}) {
    if (!name.starts_with(wrapper)) continue;
    name = name.substr(wrapper.size(), name.size() - wrapper.size() - 1);
    if (name.ends_with(' ')) name.pop_back();
  }
  if (name == "std::__ios_failure") return ClassName(typeid(std::ios_base::failure));
  // Abseil's inline namespace names its release.
  return name.starts_with("absl::") ? "absl" + name.substr(name.rfind("::")) : name;
}

const std::error_category* FindCategory(std::string_view name) {
  for (const auto* category :
       {&std::generic_category(), &std::system_category(), &std::iostream_category(), &std::future_category()}) {
    if (category->name() == name) return category;
  }
  return nullptr;
}

// For exceptions with a std::error_code: `Exception make(code, Decoder& paths)`.
template <class Exception, class Make>
ExceptionCodec ErrorCodeCodec(Make make) {
  const auto encode = [](const Exception& error) -> std::optional<std::string> {
    if (FindCategory(error.code().category().name()) == nullptr) return std::nullopt;
    std::string state;
    PutBytes(&state, error.code().category().name());
    PutSigned(&state, error.code().value());
    if constexpr (std::is_same_v<Exception, std::filesystem::filesystem_error>) {
      PutBytes(&state, error.path1().native());
      PutBytes(&state, error.path2().native());
    }
    return state;
  };
  return MakeExceptionCodec<Exception>(encode, [make](const std::string& state, const std::string&) {
    Decoder in(state);
    const std::error_category* const category = FindCategory(in.Bytes());
    return make(std::error_code(static_cast<int>(in.Signed()), category ? *category : std::generic_category()), in);
  });
}

// A thrown string literal must stay valid after its catch block.
const char* InternLiteral(const std::string& text) {
  static Mutex mu;
  static auto& literals = *new std::set<std::string>;
  MutexLock lock(mu);
  return literals.insert(text).first->c_str();
}

// Base classes come first.
std::vector<ExceptionCodec> StandardCodecs() {
  using Text = const std::string&;
  return {
      MessageCodec<std::exception>(),
      MessageCodec<std::bad_alloc>(),
      MessageCodec<std::bad_cast>(),
      MessageCodec<std::bad_any_cast>(),
      MessageCodec<std::bad_function_call>(),
      MessageCodec<std::bad_optional_access>(),
      MessageCodec<std::bad_variant_access>(),
      MessageCodec<std::bad_weak_ptr>(),
      MessageCodec<std::logic_error>(),
      MessageCodec<std::domain_error>(),
      MessageCodec<std::invalid_argument>(),
      MessageCodec<std::length_error>(),
      MessageCodec<std::out_of_range>(),
      MessageCodec<std::runtime_error>(),
      MessageCodec<std::overflow_error>(),
      MessageCodec<std::range_error>(),
      MessageCodec<std::underflow_error>(),
      MessageCodec<std::string>(),
      ErrorCodeCodec<std::system_error>([](std::error_code code, Decoder&) { return std::system_error(code); }),
      ErrorCodeCodec<std::ios_base::failure>(
          [](std::error_code code, Decoder&) { return std::ios_base::failure("", code); }),
      ErrorCodeCodec<std::future_error>([](std::error_code code, Decoder&) {
        return std::future_error(static_cast<std::future_errc>(code.value()));
      }),
      ErrorCodeCodec<std::filesystem::filesystem_error>([](std::error_code code, Decoder& paths) {
        const std::string_view first = paths.Bytes();
        return std::filesystem::filesystem_error("", first, paths.Bytes(), code);
      }),
      MakeExceptionCodec<absl::Status>(EncodeStatus, [](Text state, Text) { return DecodeStatus(state); }),
      MakeExceptionCodec<absl::BadStatusOrAccess>(
          [](const absl::BadStatusOrAccess& access) { return EncodeStatus(access.status()); },
          [](Text state, Text) { return absl::BadStatusOrAccess(DecodeStatus(state)); }),
      // With clang and libstdc++, a pointer that was caught by reference after a rethrow must not be read.
      MakeExceptionCodec<const char*>([](const char* const&) { return std::string(); },
                                      [](Text, Text what) { return InternLiteral(what); }),
      MakeExceptionCodec<int>([](int number) { return std::to_string(number); },
                              [](Text state, Text) { return std::stoi(state); }),
  };
}

class CodecRegistry {
 public:
  struct Entry {
    std::string name;
    ExceptionCodec codec;
  };

  static CodecRegistry& Get() {
    static CodecRegistry& registry = *new CodecRegistry;
    return registry;
  }
  void Add(ExceptionCodec codec) {
    std::string name = ClassName(*codec.type);
    MutexLock lock(mu_);
    auto entries = std::make_shared<std::vector<Entry>>(*entries_);
    std::erase_if(*entries, [&](const Entry& entry) { return *entry.codec.type == *codec.type; });
    entries->insert(entries->begin(), {std::move(name), std::move(codec)});
    entries_ = std::move(entries);
  }
  // Newest first.
  std::shared_ptr<const std::vector<Entry>> entries() {
    MutexLock lock(mu_);
    return entries_;
  }

 private:
  CodecRegistry() {
    for (ExceptionCodec& codec : StandardCodecs()) Add(std::move(codec));
  }

  Mutex mu_;
  std::shared_ptr<const std::vector<Entry>> entries_ ABSL_GUARDED_BY(mu_) = std::make_shared<std::vector<Entry>>();
};

// One exception of a chain of causes.
struct ExceptionRecord {
  std::string type;
  std::string what;
  std::string codec;  // the name of `type` or of a base class
  std::string state;
};

ExceptionRecord RecordException(const std::exception_ptr& thrown) {
  ExceptionRecord record;
  try {
    std::rethrow_exception(thrown);
  } catch (const std::exception& error) {
    record.type = ClassName(typeid(error));
    record.what = error.what() != nullptr ? error.what() : "";
  } catch (...) {
    record.type = ClassName(*abi::__cxa_current_exception_type());
    record.what = internal::ExceptionMessage(thrown);
  }
  const auto entries = CodecRegistry::Get().entries();
  for (const bool exact : {true, false}) {
    for (const auto& [name, codec] : *entries) {
      if (exact != (name == record.type)) continue;
      if (std::optional<std::string> state = codec.encode(thrown)) {
        record.codec = name;
        record.state = *std::move(state);
        return record;
      }
    }
  }
  return record;
}

// Inside a catch block if `nested`.
std::exception_ptr RestoreException(const ExceptionRecord& record, bool nested, std::string* lost) {
  const auto entries = CodecRegistry::Get().entries();
  // The class may have been registered since. Its codec then works if it needs no state.
  for (const std::string& wanted : {record.type, record.codec, ClassName(typeid(std::runtime_error))}) {
    for (const auto& [name, codec] : *entries) {
      if (name != wanted || (name != record.codec && codec.has_state)) continue;
      try {
        codec.rethrow(record.state, record.what, nested);
      } catch (...) {
        // A decoder that fails throws another class.
        if (ClassName(*abi::__cxa_current_exception_type()) != record.type) *lost = record.type;
        return std::current_exception();
      }
    }
  }
  *lost = record.type;
  return std::make_exception_ptr(std::runtime_error(record.what));
}

}  // namespace

void RegisterExceptionCodec(ExceptionCodec codec) { CodecRegistry::Get().Add(std::move(codec)); }

std::string EncodeStatus(const absl::Status& status) {
  std::string bytes;
  PutSigned(&bytes, status.raw_code());
  PutBytes(&bytes, ToStd(status.message()));
  status.ForEachPayload([&](absl::string_view url, const absl::Cord& payload) {
    PutBytes(&bytes, ToStd(url));
    PutBytes(&bytes, std::string(payload));
  });
  return bytes;
}

absl::Status DecodeStatus(std::string_view bytes) {
  Decoder in(bytes);
  const auto code = static_cast<absl::StatusCode>(in.Signed());
  absl::Status status(code, std::string(in.Bytes()));
  while (in.ok() && !in.done()) {
    const std::string url(in.Bytes());
    status.SetPayload(url, absl::Cord(std::string(in.Bytes())));
  }
  return in.ok() && !status.ok() ? status : absl::DataLossError("the stored error of a step is corrupt");
}

std::string EncodeException(const std::exception_ptr& thrown, std::string* lost) {
  if (thrown == nullptr) return "";
  std::string bytes = EncodeException(internal::CauseOf(thrown), lost);
  const ExceptionRecord record = RecordException(thrown);
  if (record.codec != record.type) *lost = record.type;
  for (const std::string* field : {&record.type, &record.what, &record.codec, &record.state}) PutBytes(&bytes, *field);
  return bytes;
}

std::exception_ptr DecodeException(std::string_view bytes, std::string* lost) {
  std::exception_ptr thrown;
  Decoder in(bytes);
  do {
    ExceptionRecord record;
    for (std::string* field : {&record.type, &record.what, &record.codec, &record.state}) *field = in.Bytes();
    if (thrown == nullptr) {
      thrown = RestoreException(record, /*nested=*/false, lost);
      continue;
    }
    try {
      std::rethrow_exception(thrown);
    } catch (...) {
      thrown = RestoreException(record, /*nested=*/true, lost);
    }
  } while (in.ok() && !in.done());
  return thrown;
}

}  // namespace penstock::steps
