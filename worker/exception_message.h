#ifndef PENSTOCK_WORKER_EXCEPTION_MESSAGE_H_
#define PENSTOCK_WORKER_EXCEPTION_MESSAGE_H_

// Plug-ins include this header, so it uses only the standard library.

#include <exception>
#include <string>
#include <string_view>

namespace penstock::internal {

// Describes a thrown value, with its nested causes.
inline std::string ExceptionMessage(const std::exception_ptr& thrown) {
  const auto text_of = [](const char* text) { return std::string(text == nullptr ? "(null)" : text); };
  if (thrown == nullptr) return "the handler threw a non-C++ exception";
  try {
    std::rethrow_exception(thrown);
  } catch (const std::exception& error) {
    const auto* nested = dynamic_cast<const std::nested_exception*>(&error);
    if (nested == nullptr || nested->nested_ptr() == nullptr) return text_of(error.what());
    return text_of(error.what()) + "; caused by: " + ExceptionMessage(nested->nested_ptr());
  } catch (const char* text) {
    return text_of(text);
  } catch (const std::string& text) {
    return text;
  } catch (const std::string_view& text) {
    return std::string(text);
  } catch (int number) {
    return "the handler threw " + std::to_string(number);
  } catch (...) {
    return "the handler threw something that is not a std::exception";
  }
}

}  // namespace penstock::internal

#endif  // PENSTOCK_WORKER_EXCEPTION_MESSAGE_H_
