#ifndef PENSTOCK_BROKER_SQS_MESSAGES_MOVE_HANDLE_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_MOVE_HANDLE_H_

// The TaskHandle of a move task. As in SQS, it is Base64 of a JSON object with taskId and sourceArn.

#include <string>
#include <string_view>

namespace penstock::broker::sqs {

struct MoveHandle {
  // Members that are missing or malformed are empty.
  static MoveHandle Decode(std::string_view text);
  std::string Encode() const;

  std::string task_id;
  std::string source_arn;
};

// The UUID that stands for a bulk job's id.
std::string MoveTaskId(std::string_view job_id);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_MOVE_HANDLE_H_
