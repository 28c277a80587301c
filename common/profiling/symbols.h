#ifndef PENSTOCK_COMMON_PROFILING_SYMBOLS_H_
#define PENSTOCK_COMMON_PROFILING_SYMBOLS_H_

// Finds function names in the ELF symbol tables of this process. Scrapers cannot, because they lack the binaries.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace penstock::profiling {

struct Mapping {
  uintptr_t start = 0;
  uintptr_t end = 0;
  uint64_t file_offset = 0;
  std::string path;
  bool is_program = false;
};

// Returns the named executable mappings, with the program first, where pprof expects it.
absl::StatusOr<std::vector<Mapping>> ReadCodeMappings();

// Fills in the symbols of the addresses within `mapping`. A symbol stays empty if it was stripped, or if its library
// was replaced after loading.
void ResolveSymbols(const Mapping& mapping, std::map<uintptr_t, std::string>* symbols);

// Demangles a symbol, and omits parameters and template arguments.
std::string DisplayName(const std::string& symbol);

}  // namespace penstock::profiling

#endif  // PENSTOCK_COMMON_PROFILING_SYMBOLS_H_
