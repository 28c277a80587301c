#ifndef PENSTOCK_TESTS_CLUSTER_SIMULATION_COMMIT_TREE_H_
#define PENSTOCK_TESTS_CLUSTER_SIMULATION_COMMIT_TREE_H_

#include <cstdint>
#include <unordered_map>

#include "broker/cluster/entry_log.h"

namespace penstock::broker::cluster_sim {

// Every commit that any leader has proposed, with its parent. The oracle for what lineage.h has to infer.
class CommitTree {
 public:
  void Add(const CommitId& parent, const CommitId& commit) { parents_[commit.hash] = parent; }

  // Whether `commit` is `last` or one of its ancestors.
  bool Contains(CommitId last, const CommitId& commit) const {
    while (last.sequence > commit.sequence) last = parents_.at(last.hash);
    return last == commit;
  }

 private:
  std::unordered_map<uint64_t, CommitId> parents_;
};

}  // namespace penstock::broker::cluster_sim

#endif  // PENSTOCK_TESTS_CLUSTER_SIMULATION_COMMIT_TREE_H_
