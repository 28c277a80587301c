#ifndef PENSTOCK_BROKER_WEB_CONNECT_API_H_
#define PENSTOCK_BROKER_WEB_CONNECT_API_H_

#include "broker/api/api.h"
#include "broker/web/callers.h"
#include "broker/web/connect.h"

namespace penstock::broker {

// Adds every method of the API's table. All three outlive the web server's thread.
void AddApiMethods(Api& api, const web::Callers& callers, ConnectHandler* handler);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_CONNECT_API_H_
