#ifndef PENSTOCK_TESTS_LANGUAGES_DRIVER_STEPS_H_
#define PENSTOCK_TESTS_LANGUAGES_DRIVER_STEPS_H_

#include <functional>
#include <string>

#include "tests/languages/driver_json.h"
#include "worker/outcome.h"

namespace penstock::languages {

using StepEventSink = std::function<void(const char* event, const std::string& step)>;

// Executes a script of durable steps, as described in README.md.
Outcome RunStepScript(const Json& script, TaskContext& context, const StepEventSink& emit);

// Of the field `cool`.
CoolScope ToCoolScope(const Json& order);

}  // namespace penstock::languages

#endif  // PENSTOCK_TESTS_LANGUAGES_DRIVER_STEPS_H_
