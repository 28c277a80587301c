#include "common/profiling/symbols.h"

#include <cxxabi.h>
#include <elf.h>
#include <sys/auxv.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <memory>
#include <sstream>
#include <string_view>

#include "absl/strings/str_replace.h"

namespace penstock::profiling {
namespace {

// Returns nothing if the file is unreadable or too short.
template <class T>
std::vector<T> ReadArray(std::ifstream& file, uint64_t offset, uint64_t count) {
  const std::streamoff size = file.seekg(0, std::ios::end).tellg();
  if (size < 0 || count > static_cast<uint64_t>(size) / sizeof(T)) return {};
  std::vector<T> items(count);
  if (!file.seekg(offset).read(reinterpret_cast<char*>(items.data()), count * sizeof(T))) return {};
  return items;
}

// The length of the operator name at the start of `text`, if its brackets are not a nesting level; otherwise 0.
size_t OperatorLength(std::string_view text) {
  for (const std::string_view name :
       {"operator()", "operator->", "operator<=>", "operator<<", "operator>>", "operator<", "operator>"}) {
    if (text.starts_with(name)) return name.size();
  }
  return 0;
}

}  // namespace

absl::StatusOr<std::vector<Mapping>> ReadCodeMappings() {
  std::ifstream maps("/proc/self/maps");
  if (!maps) return absl::ErrnoToStatus(errno, "cannot read /proc/self/maps");
  const uintptr_t entry_point = getauxval(AT_ENTRY);
  std::vector<Mapping> mappings;
  for (std::string line; std::getline(maps, line);) {
    Mapping mapping;
    char dash = 0;
    std::string permissions, device, inode;
    std::istringstream fields(line);
    fields >> std::hex >> mapping.start >> dash >> mapping.end >> permissions >> mapping.file_offset >> device >> inode;
    if (!std::getline(fields >> std::ws, mapping.path) || permissions.find('x') == std::string::npos) continue;
    mapping.is_program = mapping.start <= entry_point && entry_point < mapping.end;
    mappings.insert(mapping.is_program ? mappings.begin() : mappings.end(), mapping);
  }
  return mappings;
}

void ResolveSymbols(const Mapping& mapping, std::map<uintptr_t, std::string>* symbols) {
  if (!mapping.path.starts_with('/')) return;
  const bool was_upgraded = mapping.is_program && mapping.path.ends_with(" (deleted)");
  std::ifstream file(was_upgraded ? "/proc/self/exe" : mapping.path, std::ios::binary);
  const auto header = ReadArray<Elf64_Ehdr>(file, 0, 1);
  if (header.empty() || !std::equal(header[0].e_ident, header[0].e_ident + SELFMAG, ELFMAG)) return;
  const auto sections = ReadArray<Elf64_Shdr>(file, header[0].e_shoff, header[0].e_shnum);
  for (const Elf64_Shdr& table : sections) {
    if ((table.sh_type != SHT_SYMTAB && table.sh_type != SHT_DYNSYM) || table.sh_link >= sections.size()) continue;
    const auto names = ReadArray<char>(file, sections[table.sh_link].sh_offset, sections[table.sh_link].sh_size);
    if (names.empty() || names.back() != '\0') continue;
    for (const Elf64_Sym& symbol : ReadArray<Elf64_Sym>(file, table.sh_offset, table.sh_size / sizeof(Elf64_Sym))) {
      if (ELF64_ST_TYPE(symbol.st_info) != STT_FUNC || symbol.st_name >= names.size()) continue;
      if (symbol.st_shndx == SHN_UNDEF || symbol.st_shndx >= sections.size()) continue;
      const Elf64_Shdr& section = sections[symbol.st_shndx];
      const uint64_t file_offset = symbol.st_value - section.sh_addr + section.sh_offset;
      const uintptr_t start = mapping.start + file_offset - mapping.file_offset;
      const uintptr_t end = std::min<uintptr_t>(start + symbol.st_size, mapping.end);
      auto entry = symbols->lower_bound(std::max(start, mapping.start));
      for (; entry != symbols->end() && entry->first < end; ++entry) entry->second = &names[symbol.st_name];
    }
  }
}

std::string DisplayName(const std::string& symbol) {
  if (!symbol.starts_with("_Z")) return symbol;
  // Compilers append suffixes such as ".cold" to the parts of a function.
  const std::unique_ptr<char, void (*)(void*)> demangled(
      abi::__cxa_demangle(symbol.substr(0, symbol.find('.')).c_str(), nullptr, nullptr, nullptr), std::free);
  if (demangled == nullptr) return symbol;
  const std::string full =
      absl::StrReplaceAll(demangled.get(), {{"(anonymous namespace)::", ""}, {"[abi:cxx11]", ""}, {") const", ")"}});
  std::string name;
  int depth = 0;
  for (std::string_view rest = full; !rest.empty();) {
    const std::string_view token = rest.substr(0, std::max<size_t>(OperatorLength(rest), 1));
    rest.remove_prefix(token.size());
    if (token == "<" || token == "(") ++depth;
    if (depth == 0) name += token;
    if (token == ">" || token == ")") --depth;
  }
  return depth == 0 ? name : full;
}

}  // namespace penstock::profiling
