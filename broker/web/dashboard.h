#ifndef PENSTOCK_BROKER_WEB_DASHBOARD_H_
#define PENSTOCK_BROKER_WEB_DASHBOARD_H_

#include <map>
#include <string>
#include <string_view>

#include "broker/web/built_in_files.h"
#include "broker/web/server/exchange.h"
#include "broker/web/web_options.h"

namespace penstock::broker {

// The files of the dashboard. They are the same for all, and need no token. Of the web server's thread.
class Dashboard {
 public:
  // REQUIRES: the options are valid.
  explicit Dashboard(const WebOptions& options);

  // Whether a file of the dashboard could have this name.
  static bool IsFileName(std::string_view name);

  // `name` empty: the page. False: there is no such file, and nothing was answered.
  bool Serve(std::string_view name, Exchange& exchange);

 private:
  const std::string folder_;  // empty: the built-in files
  const std::string environment_tags_;
  const BuiltInFiles built_in_ = DashboardFiles();
  std::map<std::string, std::string> packed_;  // of the built-in files that were asked for
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_DASHBOARD_H_
