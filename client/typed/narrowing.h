#ifndef PENSTOCK_CLIENT_TYPED_NARROWING_H_
#define PENSTOCK_CLIENT_TYPED_NARROWING_H_

// Turns implicit conversions that would truncate a request or result into compile errors.

#include <type_traits>

namespace penstock::internal {

template <class From, class To>
concept Truncates = std::is_arithmetic_v<From> && std::is_integral_v<To> &&
    (std::is_floating_point_v<From> || sizeof(From) > sizeof(To));

// An integer parameter that accepts no wider type.
template <class T>
struct ExactInteger {
  template <class From>
  ExactInteger(const From& from) : value(from) {  // NOLINT(google-explicit-constructor)
    static_assert(!Truncates<From, T>, "the conversion to the task's Request could truncate; cast explicitly");
  }
  operator const T&() const { return value; }  // NOLINT(google-explicit-constructor)

  T value;
};

}  // namespace penstock::internal

#endif  // PENSTOCK_CLIENT_TYPED_NARROWING_H_
