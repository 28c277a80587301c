#ifndef PENSTOCK_BROKER_API_FILES_FILE_CALLS_H_
#define PENSTOCK_BROKER_API_FILES_FILE_CALLS_H_

#include <vector>

#include "broker/api/methods.h"

namespace penstock::broker::files {

// The rows of FileService.
std::vector<Method> FileMethods();

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_API_FILES_FILE_CALLS_H_
