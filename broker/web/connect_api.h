#ifndef PENSTOCK_BROKER_WEB_CONNECT_API_H_
#define PENSTOCK_BROKER_WEB_CONNECT_API_H_

#include "broker/api/api.h"
#include "broker/web/connect.h"
#include "broker/web/sign_in.h"

namespace penstock::broker {

// Adds every method of the API's table. All three outlive the web server's thread.
void AddApiMethods(Api& api, const SignIn& sign_in, ConnectHandler* handler);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_CONNECT_API_H_
