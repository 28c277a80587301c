#include "worker/relay/messages/rejects.h"

#include "absl/strings/escaping.h"
#include "common/crc32c.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"
#include "worker/relay/messages/mapping.h"

namespace penstock::relay::messages {

absl::Status ReportRejected(SourceContext& context, const std::string& queue, const Message& message,
                            std::string_view reason) {
  constexpr size_t kReasonMax = 400;
  constexpr size_t kBodyMax = 512 << 10;
  nlohmann::json report = {{"source", context.name()},
                           {"origin", message.origin},
                           {"reason", std::string(reason.substr(0, kReasonMax))},
                           {"size", message.size}};
  if (!message.body.empty() && message.body.size() <= kBodyMax) {
    report["body_base64"] = absl::Base64Escape(message.body);
  }

  const auto enqueue = [&] {
    NewTask task{.queue = queue, .type = "penstock.source.rejected"};
    task.payload = report.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
    task.options.content_type = "application/json";
    // A recreated source repeats origins with other contents.
    task.options.unique_key =
        ToKey(fmt::format("{} {} {} {:08x}", context.name(), message.origin, message.size, Crc32c(message.body)));
    task.options.unique_window = absl::Hours(1);
    return context.client().Enqueue(std::move(task));
  };
  absl::StatusOr<EnqueueResult> result = enqueue();
  const bool too_large = absl::IsInvalidArgument(result.status()) || CanNeverFit(result.status());
  if (too_large && report.erase("body_base64") > 0) result = enqueue();
  RETURN_IF_ERROR(Annotate(result.status(), "cannot report a rejected message in queue " + queue));
  if (!result->duplicate) {
    context.CountRejected(1);
    // The reason may quote the message, so it is not logged.
    LogFor("relay").warn("message rejected source={} origin={} report={} queue={}", context.name(), message.origin,
                         result->id.ToString(), queue);
  }
  return absl::OkStatus();
}

}  // namespace penstock::relay::messages
