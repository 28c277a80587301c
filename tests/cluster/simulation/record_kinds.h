#ifndef PENSTOCK_TESTS_CLUSTER_SIMULATION_RECORD_KINDS_H_
#define PENSTOCK_TESTS_CLUSTER_SIMULATION_RECORD_KINDS_H_

#include <array>
#include <stdexcept>
#include <string_view>

#include "broker/storage/commit_batch.h"

namespace penstock::broker::cluster_sim {

// The workload that writes a kind of record. The mixed one also writes those of Feature::kResilience.
enum class Writer { kAny, kResilience, kMixed };

struct RecordKind {
  std::string_view name;
  Family family;
  char tag;  // 0: the family has only this kind
  Writer writer = Writer::kAny;
};

// Those of broker/storage/keys.h, and "applied".
inline constexpr auto kRecordKinds = std::to_array<RecordKind>({
    {"applied", Family::kMeta, 'a'},
    {"queue", Family::kMeta, 'q'},
    {"type", Family::kMeta, 't'},
    {"session", Family::kMeta, 's'},
    {"schedule", Family::kMeta, 'd'},
    {"schedule progress", Family::kMeta, 'n'},
    {"throttle", Family::kMeta, 'l'},
    {"circuit", Family::kMeta, 'i', Writer::kResilience},
    {"bulk job", Family::kMeta, 'b'},
    {"audit entry", Family::kMeta, 'u'},
    {"signing key", Family::kMeta, 'g'},
    {"clock", Family::kMeta, 'w'},
    {"compaction", Family::kMeta, 'v', Writer::kMixed},
    {"checkpoint piece", Family::kMeta, 'k'},
    {"checkpoint in use", Family::kMeta, 'p'},
    {"block", Family::kBlocks, 0},
    {"delta", Family::kDeltas, 0},
    {"task record", Family::kTasks, 'R'},
    {"attempt", Family::kTasks, 'A'},
    {"log", Family::kTasks, 'L'},
    {"result", Family::kTasks, 'O'},
    {"spec", Family::kTasks, 'S'},
    {"task checkpoint", Family::kTasks, 'P'},
    {"compacted block", Family::kTasks, 'B'},
    {"journal", Family::kTasks, 'J', Writer::kMixed},
    {"journal part", Family::kTasks, 'M', Writer::kMixed},
    {"journal work", Family::kIndex, 'W', Writer::kMixed},
    {"output head", Family::kTasks, 'T', Writer::kMixed},
    {"output part", Family::kIndex, 'O', Writer::kMixed},
    {"output garbage", Family::kIndex, 'G', Writer::kMixed},
    {"file", Family::kIndex, 'f', Writer::kMixed},
    {"file expiry", Family::kIndex, 'e', Writer::kMixed},
    {"file garbage", Family::kIndex, 'g', Writer::kMixed},
    {"file reference", Family::kIndex, 'h', Writer::kMixed},
    {"file chunk", Family::kFiles, 0, Writer::kMixed},
    {"relation", Family::kIndex, 'L', Writer::kMixed},
    {"erasure", Family::kIndex, 'Z', Writer::kMixed},
    {"queue sweep", Family::kMeta, 'e', Writer::kMixed},
    {"release count", Family::kMeta, 'y', Writer::kMixed},
    {"cursor", Family::kIndex, 'K', Writer::kMixed},
    {"timer", Family::kIndex, 'T'},
    {"expiry", Family::kIndex, 'E'},
    {"unique key", Family::kIndex, 'U'},
    {"key index", Family::kIndex, 'I', Writer::kMixed},
    {"key index progress", Family::kMeta, 'x'},
    {"cache entry", Family::kIndex, 'C', Writer::kResilience},
    {"request", Family::kIndex, 'Q'},
    {"done", Family::kIndex, 'D'},
    {"retention", Family::kIndex, 'R'},
    {"finishes", Family::kIndex, 'F'},
    {"expiry list", Family::kIndex, 'X'},
    {"segment", Family::kIndex, 'S'},
    {"bucket bytes", Family::kIndex, 'Y'},
    {"block summary", Family::kIndex, 'b', Writer::kMixed},
    {"outline", Family::kIndex, 'o', Writer::kMixed},
    {"large spec", Family::kIndex, 'p', Writer::kMixed},
    {"history", Family::kHistory, 0},
});

// Throws for an unlisted kind, so that a new one cannot go untested.
inline std::string_view KindOf(Family family, std::string_view key) {
  const char tag = key.at(family == Family::kTasks ? 9 : 1);
  for (const RecordKind& kind : kRecordKinds) {
    if (kind.family == family && (kind.tag == 0 || kind.tag == tag)) return kind.name;
  }
  throw std::invalid_argument("kRecordKinds lacks a kind of record");
}

}  // namespace penstock::broker::cluster_sim

#endif  // PENSTOCK_TESTS_CLUSTER_SIMULATION_RECORD_KINDS_H_
