#ifndef PENSTOCK_TESTS_RELIABILITY_CHECKER_FILTER_H_
#define PENSTOCK_TESTS_RELIABILITY_CHECKER_FILTER_H_

#include "tests/reliability/checker/index.h"

namespace penstock::histcheck {

// Which tasks are meant by what asks for many of them: a bulk job or a search. Its line has the filter's fields.

// Whether a task as it was asked for is one of them, whatever its state.
bool MayFit(const Event& filter, const Event& task);
// Whether the state is meant.
bool HasState(const Event& filter, const std::string& state);

// The task surely was there and fitted, but for its state, from before the filter's line on.
bool SurelyFits(const Event& filter, const Task& task);
// It surely waited, in a state that is meant, until `moment` came.
bool SurelyWaited(const Index& index, const Event& filter, const Task& task, const Event& moment);
// It had ended so before the filter's line, that state is meant, and nothing has become of it since.
bool SurelyLeft(const Index& index, const Event& filter, const Task& task, const char* state);

}  // namespace penstock::histcheck

#endif  // PENSTOCK_TESTS_RELIABILITY_CHECKER_FILTER_H_
