#ifndef PENSTOCK_BROKER_SQS_MESSAGES_RECEIPT_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_RECEIPT_H_

// A receipt handle is URL-safe Base64 of three big-endian 64-bit numbers: the task id, the fencing token, and a hash
// of both and the queue's name, XORed with the task's ID salt. The hash detects mistakes. It is not a signature, so the
// core checks the queue and the salt too.

#include <optional>
#include <string>
#include <string_view>

#include "broker/model/types.h"

namespace penstock::broker::sqs {

struct Receipt {
  TaskId task;
  FencingToken token;
  uint64_t id_salt = 0;  // see core/state/id_salts.h
};

std::string EncodeReceipt(std::string_view queue, Receipt receipt);
// Returns nullopt if the handle is malformed or belongs to another queue.
std::optional<Receipt> DecodeReceipt(std::string_view queue, std::string_view handle);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_RECEIPT_H_
