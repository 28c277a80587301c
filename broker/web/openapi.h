#ifndef PENSTOCK_BROKER_WEB_OPENAPI_H_
#define PENSTOCK_BROKER_WEB_OPENAPI_H_

#include <string>

namespace penstock::broker {

// The unary methods of the API's table as an OpenAPI 3.0 document, with the comments of the .proto files.
std::string OpenApiDocument();

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_OPENAPI_H_
