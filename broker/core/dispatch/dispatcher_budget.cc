// Dispatch within the send budget (core/send_budget/README.md).

#include <algorithm>

#include "broker/core/dispatch/dispatcher.h"

namespace penstock::broker {

uint32_t Dispatcher::DeliverWithinBudget(Lane* lane, const Deliverer::Head& head, Session* session, uint32_t count) {
  send_budget::Account* account = session->send_account;
  if (account == nullptr) return deliverer_.Deliver(lane, head, session, context_.MessageFor(session->stream), count);
  send_budget::Budget& budget = sessions_->budget();
  const send_budget::Grant grant = budget.GrantFor(*account);
  if (grant.bytes == 0) {
    account->paused = true;
    return 0;
  }
  SessionMessage& message = context_.MessageFor(session->stream);
  const size_t before = context_.delivered_bytes;
  const size_t batch_limit = deliverer_.bytes_limit();
  deliverer_.set_bytes_limit(std::min(batch_limit, before + grant.bytes));
  deliverer_.LimitTaskSize(grant.max_task_bytes);
  const uint32_t given = deliverer_.Deliver(lane, head, session, message, count);
  if (given == 0 && deliverer_.met_large_task()) budget.Wait(account);
  deliverer_.LimitTaskSize(SIZE_MAX);
  deliverer_.set_bytes_limit(batch_limit);
  if (budget.Charge(account, grant, context_.delivered_bytes - before)) message.report_release = true;
  return given;
}

bool Dispatcher::ServeBudgetWaiters() {
  while (const send_budget::Account* account = sessions_->budget().WakeNext()) {
    Session* session = sessions_->Find(account->session);
    SessionChanged(session);
    // Workers that are ahead of it in its subscription may only begin to wait.
    const uint64_t taken = deliverer_.taken();
    while (session->turn != 0 && deliverer_.taken() == taken) {
      if (!ready_.ServeOutOfTurn(session->subscription, [&] { return ServeOne(session->subscription); })) break;
    }
    if (deliverer_.full()) return false;
  }
  return true;
}

}  // namespace penstock::broker
