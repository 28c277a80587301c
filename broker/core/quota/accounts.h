#ifndef PENSTOCK_BROKER_CORE_QUOTA_ACCOUNTS_H_
#define PENSTOCK_BROKER_CORE_QUOTA_ACCOUNTS_H_

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "broker/core/quota/account.h"
#include "broker/model/quota.h"

namespace penstock::broker {
struct CoreContext;
}  // namespace penstock::broker

namespace penstock::broker::quota {

class Reserve;

// Keeps one account for each quota of the access file, and links the queues to them (QueueState::quotas).
class Accounts {
 public:
  explicit Accounts(CoreContext& context);
  ~Accounts();

  // Applies CoreOptions::quota_inputs. Call it before the commands of a step.
  void Update();
  bool any() const { return !accounts_.empty(); }
  // The queue need not exist.
  std::vector<Account*> Covering(std::string_view queue);
  // Advances the account's buckets to the current time.
  void Refill(Account* account) const;
  Reserve& ReserveOf(const Account& account) { return *reserves_.at(account.quota.name); }
  std::vector<View> Views();

 private:
  void Configure(const Inputs& inputs);
  PartitionUsage RemoteUsage(const Inputs& inputs, const std::string& name) const;

  CoreContext& context_;
  std::shared_ptr<const Inputs> inputs_;
  std::map<std::string, Account> accounts_;
  std::map<std::string, std::unique_ptr<Reserve>> reserves_;
};

}  // namespace penstock::broker::quota

#endif  // PENSTOCK_BROKER_CORE_QUOTA_ACCOUNTS_H_
