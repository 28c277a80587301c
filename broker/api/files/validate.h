#ifndef PENSTOCK_BROKER_API_FILES_VALIDATE_H_
#define PENSTOCK_BROKER_API_FILES_VALIDATE_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "broker/api/fields.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::files {

// These check the fields of TaskFile with the same names.
absl::Status CheckFileName(const FieldPath& field, std::string_view name);
absl::Status CheckContentType(const FieldPath& field, std::string_view content_type);
absl::Status CheckSha256(const FieldPath& field, std::string_view sha256);
absl::Status CheckFileId(const FieldPath& field, std::string_view id);

absl::Status CheckFile(const FieldPath& at, const v1::TaskFile& file);
// Checks the spec's own files, but not those of a graph's steps.
absl::Status CheckFiles(const FieldPath& at, const v1::TaskSpec& spec);

// By the name's extension.
std::string_view GuessContentType(std::string_view name);
// Identifies the spec's own files regardless of their IDs and order. Cache keys contain it, so it must not change.
std::string Fingerprint(const v1::TaskSpec& spec);

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_API_FILES_VALIDATE_H_
