#ifndef PENSTOCK_BROKER_API_TASKS_WHERE_H_
#define PENSTOCK_BROKER_API_TASKS_WHERE_H_

#include <cstddef>
#include <functional>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"

namespace penstock::broker {

// A condition on fields of a payload that is JSON (docs/operations/bulk.md). Immutable; any thread.
//
//   or      = and ("||" and)*
//   and     = not ("&&" not)*
//   not     = "!" not | "(" or ")" | test
//   test    = path [("==" | "!=" | "<" | "<=" | ">" | ">=" | "contains") literal | "in" "[" literal ("," literal)* "]"]
//           | "has" "(" path ")"
//   path    = "payload" ("." name | "[" index "]" | "[" text "]")*      name: A-Z a-z 0-9 _ -, no digit or - in front
//   literal = text | number | "true" | "false" | "null"                 text: in " or ', with the escapes of JSON
//
// A path alone means that its value is true. Values that cannot be compared with the literal, and those that are not
// there, fail every test, `!=` too.
class Where {
 public:
  static constexpr size_t kTextMax = 1'024;
  static constexpr int kDepthMax = 32;  // of parentheses and negations

  // InvalidArgument says where it is wrong and what would be valid there.
  static absl::StatusOr<Where> Parse(std::string_view text);

  // False, too, of what is no JSON. Time and memory grow with the payload by the byte, whatever is in it.
  bool Fits(std::string_view payload) const { return fits_(payload); }

 private:
  explicit Where(std::function<bool(std::string_view)> fits) : fits_(std::move(fits)) {}

  std::function<bool(std::string_view payload)> fits_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_WHERE_H_
