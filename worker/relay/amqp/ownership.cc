#include "worker/relay/amqp/ownership.h"

#include "absl/strings/match.h"
#include "common/crc32c.h"
#include "common/crypto/digest.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/amqp/config.h"
#include "worker/relay/source.h"

namespace penstock::relay::amqp {
namespace {

std::string CompanionName(const std::string& queue, const std::string& suffix) {
  return (queue.size() + suffix.size() <= kShortStringMax ? queue : HexSha256(queue)) + suffix;
}

}  // namespace

absl::Status ClaimQueue(Connection& connection, const std::string& queue, const std::string& owner) {
  const std::string name = CompanionName(queue, ".penstock-owner");
  // RabbitMQ ignores unknown arguments, and those that take arbitrary strings need further permissions.
  amqp_table_entry_t argument{};
  argument.key = ToBytes("x-max-length");
  argument.value.kind = AMQP_FIELD_KIND_I64;
  argument.value.value.i64 = Crc32c(owner);
  const absl::Status status = connection.Declare(name, QueueLifetime::kDurable, {1, &argument});
  if (absl::StrContains(status.message(), "inequivalent arg 'x-max-length'")) {
    return ContestedError(
        fmt::format("RabbitMQ queue {} belongs to another installation or source; to take over, stop its relays and "
                    "delete the RabbitMQ queue {}",
                    queue, name));
  }
  return Annotate(status, "cannot detect competing readers without declaring " + name);
}

absl::Status LockQueue(Connection& connection, const std::string& queue) {
  const std::string name = CompanionName(queue, ".penstock-lock");
  return Annotate(connection.Declare(name, QueueLifetime::kConnection),
                  "cannot keep fifo relays from starting simultaneously without declaring " + name);
}

}  // namespace penstock::relay::amqp
