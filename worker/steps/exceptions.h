#ifndef PENSTOCK_WORKER_STEPS_EXCEPTIONS_H_
#define PENSTOCK_WORKER_STEPS_EXCEPTIONS_H_

// Registration of the exception classes that steps throw, so that a replay in another process can throw them again.

#include <concepts>
#include <exception>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <typeinfo>
#include <utility>

namespace penstock {
namespace steps {

struct ExceptionCodec {
  const std::type_info* type;
  // Returns std::nullopt unless the exception has this type or derives from it.
  std::function<std::optional<std::string>(const std::exception_ptr&)> encode;
  // Throws the exception. `nested`: with the current exception as its cause.
  std::function<void(const std::string& state, const std::string& what, bool nested)> rethrow;
  bool has_state = true;
};

// An exception whose constructor did not reproduce the original what().
template <class Exception>
class Restored : public Exception {
 public:
  Restored(Exception error, std::string text) : Exception(std::move(error)), what_(std::move(text)) {}
  const char* what() const noexcept override { return what_.c_str(); }

 private:
  std::string what_;
};

// The signatures are `std::optional<std::string> encode(const Exception&)` and `Exception decode(state, what)`.
template <class Exception, class Encode, class Decode>
ExceptionCodec MakeExceptionCodec(Encode encode, Decode decode) {
  const auto encode_thrown = [encode](const std::exception_ptr& thrown) -> std::optional<std::string> {
    try {
      std::rethrow_exception(thrown);
    } catch (const Exception& error) {
      return encode(error);
    } catch (...) {
      return std::nullopt;
    }
  };
  const auto rethrow = [decode](const std::string& state, const std::string& what, bool nested) {
    const auto throw_value = [nested](auto value) {
      if (nested) std::throw_with_nested(value);
      throw value;
    };
    const Exception error = decode(state, what);
    if constexpr (std::derived_from<Exception, std::exception> && !std::is_final_v<Exception>) {
      if (error.what() != what) throw_value(Restored<Exception>(error, what));
    }
    throw_value(error);
  };
  return {&typeid(Exception), encode_thrown, rethrow};
}

template <class Exception>
ExceptionCodec MessageCodec() {
  const auto decode = [](const std::string&, [[maybe_unused]] const std::string& what) {
    if constexpr (std::constructible_from<Exception, std::string>) {
      return Exception(what);
    } else {
      return Exception();
    }
  };
  ExceptionCodec codec = MakeExceptionCodec<Exception>([](const Exception&) { return std::string(); }, decode);
  codec.has_state = false;
  return codec;
}

void RegisterExceptionCodec(ExceptionCodec codec);

}  // namespace steps

// Registers an exception class with data members: `std::string encode(const Exception&)` and
// `Exception decode(const std::string&)`. The library restores what() and nested causes. Call it in every worker
// process before the worker starts, and for a base class before its subclasses.
template <class Exception, class Encode, class Decode>
void RegisterStepException(Encode encode, Decode decode) {
  steps::RegisterExceptionCodec(steps::MakeExceptionCodec<Exception>(
      std::move(encode), [decode](const std::string& state, const std::string&) { return decode(state); }));
}

// Registers an exception class whose only state is its message.
template <std::derived_from<std::exception> Exception>
void RegisterStepException() {
  constexpr bool kHasMessage =
      std::derived_from<Exception, std::runtime_error> || std::derived_from<Exception, std::logic_error>;
  static_assert(sizeof(Exception) == (kHasMessage ? sizeof(std::runtime_error) : sizeof(std::exception)),
                "this exception has data members; pass functions that encode and decode them");
  steps::RegisterExceptionCodec(steps::MessageCodec<Exception>());
}

}  // namespace penstock

#endif  // PENSTOCK_WORKER_STEPS_EXCEPTIONS_H_
