#ifndef PENSTOCK_TESTS_RELEASE_INSTALL_GUIDES_EXPECT_H_
#define PENSTOCK_TESTS_RELEASE_INSTALL_GUIDES_EXPECT_H_

#include <cstdlib>
#include <iostream>

#include "absl/status/status.h"

template <class Actual, class Expected>
void ExpectEqual(const Actual& actual, const Expected& expected, int line = __builtin_LINE()) {
  if (actual == expected) return;
  std::cerr << "line " << line << ": expected " << expected << ", but got " << actual << "\n";
  std::_Exit(1);
}

inline void ExpectOk(const absl::Status& status, int line = __builtin_LINE()) {
  ExpectEqual(status, absl::OkStatus(), line);
}

#endif  // PENSTOCK_TESTS_RELEASE_INSTALL_GUIDES_EXPECT_H_
