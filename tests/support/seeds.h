#ifndef PENSTOCK_TESTS_SUPPORT_SEEDS_H_
#define PENSTOCK_TESTS_SUPPORT_SEEDS_H_

#include <cstdint>
#include <cstdlib>

namespace penstock {

// How many seeds a random test runs. PENSTOCK_SEEDS asks for more in a long search, and for fewer under a sanitizer.
inline uint32_t Seeds(uint32_t usual) {
  const char* wanted = std::getenv("PENSTOCK_SEEDS");
  return wanted != nullptr ? static_cast<uint32_t>(std::strtoul(wanted, nullptr, 10)) : usual;
}

}  // namespace penstock

#endif  // PENSTOCK_TESTS_SUPPORT_SEEDS_H_
