#ifndef PENSTOCK_BROKER_WEB_FILES_DOWNLOADS_H_
#define PENSTOCK_BROKER_WEB_FILES_DOWNLOADS_H_

// Serves a task's files on the web server's thread, with one part in memory at a time.

#include <memory>
#include <string_view>

#include "broker/api/api.h"
#include "broker/web/server/exchange.h"

namespace penstock::broker::web::files {

void ServeFile(Api& api, std::string_view task_id, std::string_view name, Caller caller,
               const std::shared_ptr<Exchange>& exchange);
// `token` follows kFileLink.path.
void ServeFileLink(Api& front, std::string_view token, const std::shared_ptr<Exchange>& exchange);

}  // namespace penstock::broker::web::files

#endif  // PENSTOCK_BROKER_WEB_FILES_DOWNLOADS_H_
