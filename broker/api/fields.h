#ifndef PENSTOCK_BROKER_API_FIELDS_H_
#define PENSTOCK_BROKER_API_FIELDS_H_

// Checks of single fields, and the conversions of times that proto and core share. Every refusal names its field.

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/model/types.h"
#include "google/protobuf/map.h"

namespace google::protobuf {
class Duration;
class Message;
class Timestamp;
}  // namespace google::protobuf

namespace penstock::broker {

// Where a field stands in its request, for instance tasks[3].retry_policy.jitter. Written out only when it is refused;
// lives on the stack, below its parent.
class FieldPath {
 public:
  explicit FieldPath(std::string_view name, int index = -1) : name_(name), index_(index) {}
  FieldPath(const FieldPath& parent, std::string_view name, int index = -1)
      : parent_(&parent), name_(name), index_(index) {}
  // `parent` null: in the request itself.
  FieldPath(const FieldPath* parent, std::string_view name, int index = -1)
      : parent_(parent), name_(name), index_(index) {}

  // The same list's element.
  FieldPath At(int index) const { return {parent_, name_, index}; }
  std::string ToString() const;

 private:
  const FieldPath* const parent_ = nullptr;
  const std::string_view name_;
  const int index_;
};

// Whether a field of a message has a value that is not its default, or was given one.
bool IsSet(const google::protobuf::Message& message, std::string_view field);

absl::Status BadField(const FieldPath& field, std::string_view problem);

// 1 to `size_max` characters of A-Z a-z 0-9 . _ : - /.
absl::Status CheckName(const FieldPath& field, std::string_view name, size_t size_max);
// As in Hello.release. It may be empty.
absl::Status CheckRelease(const FieldPath& field, std::string_view release);
// The name of a schedule or throttle: NAME or NAME@QUEUE (access/team_names.h).
absl::Status CheckQualifiedName(const FieldPath& field, std::string_view name, size_t size_max);
// The name of a new one, which may only be qualified with its own queue.
absl::Status CheckNewQualifiedName(const FieldPath& field, std::string_view name, std::string_view queue,
                                   size_t size_max);
// At most `count_max` labels; keys and values are names.
absl::Status CheckLabels(const FieldPath& field, const google::protobuf::Map<std::string, std::string>& labels,
                         size_t count_max, size_t size_max);
absl::Status CheckSize(const FieldPath& field, std::string_view bytes, size_t size_min, size_t size_max);
// Of the elements of a list.
absl::Status CheckCount(const FieldPath& field, size_t count, size_t max);
absl::Status CheckNumber(const FieldPath& field, int64_t number, int64_t min, int64_t max);
// `is_valid`: as protoc makes it for an enum. `what`: "no scope; valid are ...".
absl::Status CheckEnum(const FieldPath& field, bool (*is_valid)(int), int value, std::string_view what);
absl::Status CheckReal(const FieldPath& field, double number, double min, double max);
// Fractions of a microsecond count as a whole one.
absl::StatusOr<Span> CheckSpan(const FieldPath& field, const google::protobuf::Duration& duration, Span min, Span max);
// One that may be left out: `out` stays as it is then.
template <class Out>
absl::Status ReadSpan(const FieldPath& field, bool given, const google::protobuf::Duration& duration, Span min,
                      Span max, Out* out) {
  if (!given) return absl::OkStatus();
  const absl::StatusOr<Span> span = CheckSpan(field, duration, min, max);
  if (span.ok()) *out = *span;
  return span.status();
}
absl::StatusOr<Time> CheckTime(const FieldPath& field, const google::protobuf::Timestamp& timestamp);
absl::StatusOr<TaskId> CheckTaskId(const FieldPath& field, std::string_view text);

void SetTimestamp(Time time, google::protobuf::Timestamp* out);
void SetDuration(Span span, google::protobuf::Duration* out);

// The longest front of `text` with at most `size_max` bytes that ends between characters of UTF-8.
std::string_view CutEnd(std::string_view text, size_t size_max);
// At most `size_max` bytes of `text`: its beginning, how much is missing, its end.
std::string CutMiddle(std::string_view text, size_t size_max);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_FIELDS_H_
