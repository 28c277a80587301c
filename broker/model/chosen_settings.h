#ifndef PENSTOCK_BROKER_MODEL_CHOSEN_SETTINGS_H_
#define PENSTOCK_BROKER_MODEL_CHOSEN_SETTINGS_H_

// A queue keeps the settings that somebody chose. The others follow the broker's options.

#include <string_view>

#include "broker/model/queue_settings.h"

namespace penstock::broker {

// The path within penstock.v1.QueueSettings, such as "retry_policy.jitter".
std::string_view PathOf(Setting setting);
// The setting with this path, or all settings below it. Empty if there are none.
SettingSet SettingsAt(std::string_view path);

// Returns `settings` with the values of `defaults` for all that were not chosen.
QueueSettings Resolve(QueueSettings settings, const QueueSettings& defaults);

// Returns the resolved settings after a change. Stored retry fields give way where they contradict the change.
QueueSettings WithChange(QueueSettings settings, const QueueSettingsChange& change, const QueueSettings& defaults);

// Formats before 7 do not record choices. Their queues keep every value for which the broker has an option.
void InferChoices(QueueSettings* settings);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_CHOSEN_SETTINGS_H_
