#ifndef PENSTOCK_BROKER_API_ADMIN_CONVERT_QUEUE_SETTINGS_H_
#define PENSTOCK_BROKER_API_ADMIN_CONVERT_QUEUE_SETTINGS_H_

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/model/queue_settings.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

// Validates the settings that the mask names, as UpdateQueueRequest.update_mask describes it.
absl::StatusOr<QueueSettingsChange> ToSettingsChange(const v1::QueueSettings& settings,
                                                     const google::protobuf::FieldMask& mask, const ApiLimits& limits);

// Sets Queue.settings and Queue.chosen_settings.
void ShowSettings(const QueueSettings& settings, v1::Queue* out);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_CONVERT_QUEUE_SETTINGS_H_
