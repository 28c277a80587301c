#include "broker/sqs/messages/receipt.h"

#include "absl/strings/escaping.h"
#include "common/coding.h"
#include "common/name_hash.h"
#include "common/random.h"
#include "common/task_uuid.h"
#include "common/text.h"

namespace penstock::broker::sqs {
namespace {

constexpr size_t kReceiptBytes = 24;

uint64_t ReceiptHash(std::string_view queue, Receipt receipt) {
  return MixBits(MixBits(NameHash(queue) ^ receipt.task.value()) ^ receipt.token.value());
}

}  // namespace

std::string EncodeReceipt(std::string_view queue, Receipt receipt) {
  std::string bytes;
  for (uint64_t part : {receipt.task.value(), receipt.token.value(), ReceiptHash(queue, receipt) ^ receipt.id_salt})
    PutBig64(&bytes, part);
  return absl::WebSafeBase64Escape(bytes);
}

std::optional<Receipt> DecodeReceipt(std::string_view queue, std::string_view handle) {
  std::string bytes;
  if (!absl::WebSafeBase64Unescape(ToAbsl(handle), &bytes) || bytes.size() != kReceiptBytes) return std::nullopt;
  Decoder decoder(bytes);
  Receipt receipt{TaskId(decoder.Big64()), FencingToken(decoder.Big64())};
  receipt.id_salt = decoder.Big64() ^ ReceiptHash(queue, receipt);
  if (receipt.id_salt >> kUuidSaltBits != 0) return std::nullopt;
  return receipt;
}

}  // namespace penstock::broker::sqs
