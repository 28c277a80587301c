#ifndef PENSTOCK_BROKER_SQS_MESSAGES_DIGEST_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_DIGEST_H_

#include <string>
#include <string_view>

namespace penstock::broker::sqs {

std::string HexMd5(std::string_view bytes);
std::string HexSha256(std::string_view bytes);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_DIGEST_H_
