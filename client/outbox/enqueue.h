#ifndef PENSTOCK_CLIENT_OUTBOX_ENQUEUE_H_
#define PENSTOCK_CLIENT_OUTBOX_ENQUEUE_H_

// Transactional enqueue with any database driver (docs/guides/outbox.md). Needs no broker, except to upload files.
// Any thread.

#include <functional>
#include <iterator>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/enqueue_middleware.h"
#include "client/task.h"

namespace penstock {
class Client;
}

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

// A statement for several rows. Bind the five parameters of each row, in order.
struct InsertMany {
  std::string statement = {};
  std::span<const Insert> rows = {};
};

struct Transaction {
  Dialect dialect = Dialect::kPostgres;
  std::function<absl::Status(const Insert&)> execute = {};  // runs the statement in the open transaction
  std::string table = "penstock_outbox";                    // NAME or SCHEMA.NAME
  std::vector<EnqueueMiddleware> enqueue_middleware = {};   // as in ClientOptions
  // Runs the statements of EnqueueAllIn. Default: `execute` inserts each row.
  std::function<absl::Status(const InsertMany&)> execute_many = {};
  // Uploads the tasks' files before the insert. The broker keeps them for 7 days, or as long as their task.
  Client* client = nullptr;
};

// Inserts the task into the outbox table. If the transaction commits, penstock-relay enqueues it exactly once. Returns
// the row's uid, which a Client accepts in place of the task's ID. Fails before the insert with InvalidArgument or the
// error of an upload, or with the error of `execute`.
absl::StatusOr<std::string> EnqueueIn(const Transaction& tx, NewTask task);

// EnqueueIn for any number of tasks. Validates all of them before the first insert, and returns their uids in order. If
// an insert fails, roll the transaction back.
absl::StatusOr<std::vector<std::string>> EnqueueAllIn(const Transaction& tx, std::vector<NewTask> tasks);
// For a vector of tasks from TaskDefinition::With.
template <class Response>
absl::StatusOr<std::vector<std::string>> EnqueueAllIn(const Transaction& tx, std::vector<TypedTask<Response>> tasks) {
  return EnqueueAllIn(tx, std::vector<NewTask>(std::move_iterator(tasks.begin()), std::move_iterator(tasks.end())));
}

}  // namespace penstock::outbox

#endif  // PENSTOCK_CLIENT_OUTBOX_ENQUEUE_H_
