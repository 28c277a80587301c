#include "broker/api/sign_out/revocation.h"

#include <memory>
#include <string>
#include <utility>

#include "broker/api/router.h"
#include "common/coding.h"
#include "common/logging.h"
#include "common/text.h"

namespace penstock::broker::sign_out {
namespace {

constexpr size_t kExpiryBytes = 8;
constexpr size_t kRecordBytes = 128;  // an estimate for the mailbox

absl::Status CheckLeader(const Api& api) { return api.cluster == nullptr ? absl::OkStatus() : api.cluster->Refusal(); }

PutRecordsCommand::Record ToRecord(const CookieId& cookie, bool keep) {
  std::string id;
  PutBig64(&id, static_cast<uint64_t>(cookie.expiry));
  records::SignOutRecord record;
  record.set_expiry(cookie.expiry);
  return {id + cookie.token_hash, keep ? record.SerializeAsString() : ""};
}

void Write(Api& api, const std::vector<CookieId>& added, const std::vector<CookieId>& removed, Done done) {
  PutRecordsCommand command = {{}, ApiRecord::kSignOut, {}};
  for (const CookieId& cookie : added) command.records.push_back(ToRecord(cookie, /*keep=*/true));
  for (const CookieId& cookie : removed) command.records.push_back(ToRecord(cookie, /*keep=*/false));
  const size_t bytes = kSmallCommandBytes + command.records.size() * kRecordBytes;
  Ask(api.context.door, api.context.tickets, std::move(command), bytes,
      [done = std::move(done)](const Reply& reply) { done(reply.status); });
}

// Lists the cookies as unstored until the returned callback gets OK. Maintain retries unstored entries.
Done Track(Api& api, const std::vector<CookieId>& cookies, Done done) {
  for (const CookieId& cookie : cookies) api.gate.revocations().Add(cookie, /*stored=*/false);
  return [&api, cookies, done = std::move(done)](const absl::Status& status) {
    for (const CookieId& cookie : cookies) api.gate.revocations().Add(cookie, status.ok());
    if (done != nullptr) done(status);
  };
}

void StoreInPartition(Api& api, const std::vector<CookieId>& cookies, Done done) {
  if (api.router == nullptr) return StoreAsLeader(api, cookies, std::move(done));
  api.router->RevokeCookies(api.context.partition, cookies, Track(api, cookies, std::move(done)));
}

}  // namespace

void StoreAsLeader(Api& api, const std::vector<CookieId>& cookies, Done done) {
  Done tracked = Track(api, cookies, std::move(done));
  if (const absl::Status status = CheckLeader(api); !status.ok()) return tracked(status);
  Write(api, cookies, {}, std::move(tracked));
}

void Revoke(Api& front, const std::vector<CookieId>& cookies, Done done) {
  struct Progress {
    Mutex mu;
    size_t finished ABSL_GUARDED_BY(mu) = 0;
    absl::Status status ABSL_GUARDED_BY(mu);
  };
  const size_t partitions = front.router == nullptr ? 1 : front.router->placement().partitions();
  const auto join = [progress = std::make_shared<Progress>(), partitions, done = std::move(done)](absl::Status status) {
    {
      MutexLock lock(progress->mu);
      progress->status.Update(status);
      if (++progress->finished < partitions) return;
      status = progress->status;
    }
    done(status);
  };
  for (size_t partition = 0; partition < partitions; ++partition) {
    StoreInPartition(partition == 0 ? front : front.router->api(static_cast<uint8_t>(partition)), cookies, join);
  }
}

void Load(Api& api, const StoreReader& store) {
  if (!api.gate.controlled()) return;
  constexpr char kKind = static_cast<char>(ApiRecord::kSignOut);
  const Keys keys(api.context.partition);
  const size_t prefix = keys.OfApi(ApiRecord::kSignOut, "").size();
  // The key identifies the cookie, so a corrupt value cannot undo a sign-out.
  const auto add = [&api, prefix](std::string_view key, std::string_view) {
    if (key.size() < prefix + kExpiryBytes) return true;
    const auto expiry = static_cast<int64_t>(Decoder(key.substr(prefix)).Big64());
    api.gate.revocations().Add({std::string(key.substr(prefix + kExpiryBytes)), expiry}, /*stored=*/true);
    return true;
  };
  if (const absl::Status status = store.Scan(Family::kMeta, keys.First(kKind), keys.Past(kKind), add); !status.ok()) {
    LogFor("access").error("cannot read sign-outs, so revoked cookies may be accepted: {}", ToStd(status.message()));
  }
}

void Maintain(Api& api) {
  RevocationList& list = api.gate.revocations();
  const std::vector<CookieId> obsolete = list.Prune(ToMicros(WallNow()));
  const std::vector<CookieId> unstored = list.Unstored();
  if (obsolete.empty() || !CheckLeader(api).ok()) {
    if (!unstored.empty()) StoreInPartition(api, unstored, nullptr);
    return;
  }
  // One commit, because the new entries may be what made the others obsolete. Load finds failed deletions again.
  Write(api, unstored, obsolete, Track(api, unstored, nullptr));
}

}  // namespace penstock::broker::sign_out
