#ifndef PENSTOCK_TESTS_RELIABILITY_FUZZ_API_METHODS_H_
#define PENSTOCK_TESTS_RELIABILITY_FUZZ_API_METHODS_H_

// How the fuzz target `api` reaches every row of Methods().

#include <memory>
#include <string_view>

#include "broker/api/methods.h"

namespace penstock::broker {

class ApiWorld;

// Removes a method key from the front of `part` and returns its method, or null if `part` is too short.
//
// A key is 4 bytes, big-endian: the FNV-1a hash of the request's name with the top bit set. It does not depend on the
// table's order, so the corpus stays valid when methods are added. Other values select the method with the next key.
const Method* TakeMethodKey(std::string_view* part);

// Runs the real handler of a unary method until it posts a command, and passes that command to `world`.
void RunHandler(const Method& method, std::unique_ptr<google::protobuf::Message> request, ApiWorld& world);

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_RELIABILITY_FUZZ_API_METHODS_H_
