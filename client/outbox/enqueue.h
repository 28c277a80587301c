#ifndef PENSTOCK_CLIENT_OUTBOX_ENQUEUE_H_
#define PENSTOCK_CLIENT_OUTBOX_ENQUEUE_H_

// Transactional enqueue with any database driver (docs/guides/outbox.md). Needs no Client and no broker. Any thread.

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/enqueue_middleware.h"
#include "client/task.h"

namespace penstock::outbox {

// kMysql includes MariaDB.
enum class Dialect { kPostgres, kMysql, kSqlite };

// A statement and its five parameters, in order. Bind `payload` as binary data, and the others as text.
struct Insert {
  std::string statement = {};
  std::string uid = {};
  std::string queue = {};
  std::string type = {};
  std::string payload = {};
  std::string options = {};
};

struct Transaction {
  Dialect dialect = Dialect::kPostgres;
  std::function<absl::Status(const Insert&)> execute = {};  // runs the statement in the open transaction
  std::string table = "penstock_outbox";                    // NAME or SCHEMA.NAME
  std::vector<EnqueueMiddleware> enqueue_middleware = {};   // as in ClientOptions
};

// Inserts the task into the outbox table. If the transaction commits, penstock-relay enqueues it exactly once. Returns
// the row's uid, which becomes a tag of the task. Fails with InvalidArgument before the insert, or with the error of
// `execute`.
absl::StatusOr<std::string> EnqueueIn(const Transaction& tx, NewTask task);

}  // namespace penstock::outbox

#endif  // PENSTOCK_CLIENT_OUTBOX_ENQUEUE_H_
