#ifndef PENSTOCK_COMMON_ACCESS_ACCESS_FILE_H_
#define PENSTOCK_COMMON_ACCESS_ACCESS_FILE_H_

// The access file, as docs/operations/access.md describes it.

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/access/policy.h"

namespace penstock {

// InvalidArgument, which names the file.
absl::StatusOr<std::string> ReadAccessFile(const std::string& path);
// InvalidArgument names the first thing that is wrong, with its line. `file` is the name for that.
absl::StatusOr<AccessPolicy> ParseAccessFile(std::string_view text, std::string_view file);

// Whether a token may be made for this name. InvalidArgument says what would be valid.
absl::Status CheckTokenOwner(std::string_view who);

// `text` with a line for one more token; comments and the order of everything else stay. InvalidArgument: the text is
// wrong, or written so that no line can be added.
absl::StatusOr<std::string> WithToken(std::string_view text, std::string_view file, const KnownToken& token);
// As it stands in the file, without the dash before it.
std::string TokenLine(const KnownToken& token);

// `text` without the token that has this hash; everything else is preserved. Errors as for WithToken.
absl::StatusOr<std::string> WithoutToken(std::string_view text, std::string_view file, const std::string& hash);

// When the last token of each principal expires.
std::map<std::string, absl::Time> LastExpiries(const AccessPolicy& policy);
// Likely mistakes in a valid file. `has_proxy_users`: principals may sign in without a token.
std::vector<std::string> AccessWarnings(const AccessPolicy& policy, std::string_view file, bool has_proxy_users,
                                        absl::Time now);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_ACCESS_ACCESS_FILE_H_
