#ifndef PENSTOCK_BROKER_CORE_RECOVERY_RECORD_COPIER_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_RECORD_COPIER_H_

#include <cstddef>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "broker/core/state/checkpoint.h"
#include "broker/core/state/core_context.h"
#include "common/status.h"

namespace penstock::broker {

// Scans the damaged store for --repair, and writes the new one in commits of bounded size.
class RecordCopier {
 public:
  using Visit = absl::FunctionRef<absl::Status(std::string_view key, std::string_view value)>;

  RecordCopier(CoreContext& known, CoreContext& rebuilt, Store& to) : known_(known), new_(rebuilt), to_(to) {}

  CoreContext& known() { return known_; }
  CoreContext& rebuilt() { return new_; }

  absl::Status Each(Family family, std::string_view begin, std::string_view end, Visit visit) {
    return ScanEach(known_.commit, family, begin, end, [&](std::string_view key, std::string_view value) {
      const absl::Status status = visit(key, value);
      return status.ok() ? FlushIfFull() : status;
    });
  }
  absl::Status EachOf(Family family, char kind, Visit visit) {
    return Each(family, new_.keys.First(kind), new_.keys.Past(kind), visit);
  }
  absl::Status FlushIfFull() { return new_.commit.bytes() < kCommitBytes ? absl::OkStatus() : Flush(/*sync=*/false); }
  absl::Status Flush(bool sync) {
    RETURN_IF_ERROR(to_.Commit(new_.commit.Seal(), sync));
    new_.commit.Committed();
    return absl::OkStatus();
  }

 private:
  static constexpr size_t kCommitBytes = 1 << 20;

  CoreContext& known_;
  CoreContext& new_;
  Store& to_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_RECORD_COPIER_H_
