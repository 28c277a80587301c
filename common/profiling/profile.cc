#include "common/profiling/profile.h"

#include <filesystem>
#include <span>
#include <string_view>

#include "common/coding.h"
#include "common/profiling/symbols.h"
#include "common/status.h"
#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/gzip_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"

namespace penstock::profiling {
namespace {

// Writes Protobuf's wire format. Generated code would register perftools.profiles.Profile for the whole process, which
// then aborts if a plug-in contains the same schema.
struct WireMessage {
  WireMessage& Number(int field, uint64_t value) {
    PutVarint(&bytes, field << 3);
    PutVarint(&bytes, value);
    return *this;
  }
  WireMessage& Bytes(int field, std::string_view value) {
    PutVarint(&bytes, field << 3 | 2);
    PutBytes(&bytes, value);
    return *this;
  }
  WireMessage& Message(int field, const WireMessage& value) { return Bytes(field, value.bytes); }

  std::string bytes;
};

// The field numbers are those of https://github.com/google/pprof/blob/main/proto/profile.proto.
class PprofWriter {
 public:
  explicit PprofWriter(const Profile& profile) {
    Intern("");
    for (const Profile::ValueType& type : profile.sample_types) AddValueType(kSampleType, type);
    AddValueType(kPeriodType, profile.period_type);
    out_.Number(kPeriod, profile.period)
        .Number(kTimeNanos, absl::ToUnixNanos(profile.start))
        .Number(kDurationNanos, absl::ToInt64Nanoseconds(profile.duration));
  }

  void AddMapping(uint64_t id, const Mapping& mapping) {
    enum { kId = 1, kMemoryStart, kMemoryLimit, kFileOffset, kFilename, kHasFunctions = 7 };
    out_.Message(kMapping, WireMessage()
                               .Number(kId, id)
                               .Number(kMemoryStart, mapping.start)
                               .Number(kMemoryLimit, mapping.end)
                               .Number(kFileOffset, mapping.file_offset)
                               .Number(kFilename, Intern(mapping.path))
                               .Number(kHasFunctions, 1));
  }

  // Does nothing if the address already has a location.
  void AddLocation(uintptr_t address, uint64_t mapping_id, const std::string& symbol) {
    enum { kId = 1, kMappingId, kAddress, kLine };
    enum { kFunctionId = 1 };
    if (!locations_.try_emplace(address, locations_.size() + 1).second) return;
    out_.Message(kLocation, WireMessage()
                                .Number(kId, locations_.size())
                                .Number(kMappingId, mapping_id)
                                .Number(kAddress, address)
                                .Message(kLine, WireMessage().Number(kFunctionId, FunctionId(symbol))));
  }

  void AddSample(const Stack& stack, std::span<const int64_t> values) {
    enum { kLocationId = 1, kValue };
    std::string packed_ids, packed_values;
    for (const uintptr_t address : stack) PutVarint(&packed_ids, locations_.at(address));
    for (const int64_t value : values) PutVarint(&packed_values, value);
    out_.Message(kSample, WireMessage().Bytes(kLocationId, packed_ids).Bytes(kValue, packed_values));
  }

  absl::StatusOr<std::string> Compress() const {
    std::string compressed;
    google::protobuf::io::StringOutputStream sink(&compressed);
    google::protobuf::io::GzipOutputStream gzip(&sink);
    google::protobuf::io::CodedOutputStream(&gzip).WriteString(out_.bytes);
    if (!gzip.Close()) return absl::InternalError("cannot compress the profile");
    return compressed;
  }

 private:
  enum { kSampleType = 1, kSample, kMapping, kLocation, kFunction, kStringTable };
  enum { kTimeNanos = 9, kDurationNanos, kPeriodType, kPeriod };

  uint64_t Intern(const std::string& text) {
    const auto [entry, added] = strings_.try_emplace(text, strings_.size());
    if (added) out_.Bytes(kStringTable, text);
    return entry->second;
  }

  void AddValueType(int field, const Profile::ValueType& type) {
    enum { kType = 1, kUnit };
    out_.Message(field, WireMessage().Number(kType, Intern(type.type)).Number(kUnit, Intern(type.unit)));
  }

  uint64_t FunctionId(const std::string& symbol) {
    enum { kId = 1, kName, kSystemName };
    const auto [entry, added] = functions_.try_emplace(symbol, functions_.size() + 1);
    if (added) {
      out_.Message(kFunction, WireMessage()
                                  .Number(kId, entry->second)
                                  .Number(kName, Intern(DisplayName(symbol)))
                                  .Number(kSystemName, Intern(symbol)));
    }
    return entry->second;
  }

  WireMessage out_;
  std::map<std::string, uint64_t> strings_;
  std::map<std::string, uint64_t> functions_;
  std::map<uintptr_t, uint64_t> locations_;
};

std::string PlaceholderFor(const Mapping& mapping) {
  if (mapping.path.starts_with('[')) return mapping.path;  // such as [vdso]
  return "[" + std::filesystem::path(mapping.path).filename().string() + "]";
}

}  // namespace

absl::StatusOr<std::string> EncodePprof(const Profile& profile) {
  ASSIGN_OR_RETURN(const std::vector<Mapping> mappings, ReadCodeMappings());
  std::map<uintptr_t, std::string> symbols;
  for (const auto& [stack, values] : profile.samples) {
    for (const uintptr_t address : stack) symbols.try_emplace(address);
  }
  PprofWriter writer(profile);
  uint64_t mapping_id = 0;
  for (const Mapping& mapping : mappings) {
    const auto begin = symbols.lower_bound(mapping.start);
    const auto end = symbols.lower_bound(mapping.end);
    if (begin == end && !mapping.is_program) continue;
    writer.AddMapping(++mapping_id, mapping);
    ResolveSymbols(mapping, &symbols);
    for (auto entry = begin; entry != end; ++entry) {
      writer.AddLocation(entry->first, mapping_id, entry->second.empty() ? PlaceholderFor(mapping) : entry->second);
    }
  }
  for (const auto& [address, symbol] : symbols) writer.AddLocation(address, 0, "[unknown]");
  for (const auto& [stack, values] : profile.samples) writer.AddSample(stack, values);
  return writer.Compress();
}

}  // namespace penstock::profiling
