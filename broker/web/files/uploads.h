#ifndef PENSTOCK_BROKER_WEB_FILES_UPLOADS_H_
#define PENSTOCK_BROKER_WEB_FILES_UPLOADS_H_

#include <memory>

#include "broker/api/api.h"
#include "broker/web/query_fields.h"
#include "broker/web/server/exchange.h"

namespace penstock::broker::web::files {

// Serves POST /files on the web server's thread: passes a streamed body to FileService.UploadFile in parts.
class Uploads {
 public:
  explicit Uploads(Api& api);

  void Serve(Caller caller, const std::shared_ptr<Exchange>& exchange) const;

 private:
  Api& api_;
  QueryFields query_fields_;
  // Each large part of any upload holds a copy until it is stored.
  const std::shared_ptr<void> large_part_permit_ = std::make_shared<char>();
};

}  // namespace penstock::broker::web::files

#endif  // PENSTOCK_BROKER_WEB_FILES_UPLOADS_H_
