#ifndef PENSTOCK_BROKER_API_API_CONTEXT_H_
#define PENSTOCK_BROKER_API_API_CONTEXT_H_

#include <functional>
#include <memory>
#include <string>

#include "broker/api/api_limits.h"
#include "broker/api/command_poster.h"
#include "broker/api/open_calls.h"
#include "broker/api/read_pool.h"
#include "broker/api/tasks/block_screen.h"
#include "broker/api/tasks/task_reader.h"
#include "broker/api/ticket_table.h"
#include "broker/engine/door.h"
#include "broker/model/types.h"
#include "common/clock.h"

namespace penstock::broker {

// What every service needs. Outlives the services and all their calls.
struct ApiContext {
  CommandDoor& door;
  TicketTable& tickets;
  OpenCalls& calls;
  ReadPool& reads;
  const Clock& clock;
  const ApiLimits limits;
  Allowance& held_back;       // what enqueue streams may keep while the mailbox is full
  const std::string version;  // the broker's
  const uint8_t partition = 0;
  const std::shared_ptr<RecentScreens> screens = std::make_shared<RecentScreens>();

  Time WallNow() const { return ToMicros(clock.Read().wall); }
  // For who reads the store.
  ReadingTime ReadingNow() const {
    const Span offset = door.WallOffset();
    return {WallNow() - offset, offset};
  }
  // Runs `read` soon, once, in the pool, with the store as it is then; null: no engine runs. ResourceExhausted,
  // Unavailable: it does not run. `admitted`: see ReadPool::Submit.
  absl::Status Read(std::function<void(std::unique_ptr<TaskReader> reader)> read, bool admitted = false);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_API_CONTEXT_H_
