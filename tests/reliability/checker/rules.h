#ifndef PENSTOCK_TESTS_RELIABILITY_CHECKER_RULES_H_
#define PENSTOCK_TESTS_RELIABILITY_CHECKER_RULES_H_

#include "tests/reliability/checker/index.h"

namespace penstock::histcheck {

// The rules that have a file of their own. Each reports to the index what breaks it; README.md says each in a line.

// Of a task that became another, by an update or by an enqueue with its unique key, nobody is given what it was before.
void CheckChanges(Index* index);
// At any time one task has a unique key, for as long as its scope says.
void CheckUnique(Index* index);
// A queue with a limit never has more waiting, and gives up the oldest if it gives up any.
void CheckWaiting(Index* index);
// A throttle never lets more run, or start, than it says.
void CheckThrottles(Index* index);
// The tasks that a completion brings are there if it was accepted, and only then.
void CheckBrought(Index* index);
// The tasks of an enqueue call are all there or none is, also if nobody heard the answer.
void CheckHalves(Index* index);
// A bulk job changes what it is for, counts it, and ends.
void CheckBulk(Index* index);
// A search finds each task that fits and stays as it is once, and none that does not fit.
void CheckSearches(Index* index);
// Of a FIFO key one task runs at a time, in their order, and none before the one that holds it is done.
void CheckKeys(Index* index);
// Each tick of a schedule has one task, or none where the schedule says so.
void CheckTicks(Index* index);
// Counters equal a recount.
void CheckCounters(Index* index);
// What is told of a task's result and progress is what its worker said, in that order.
void CheckReports(Index* index);
// As many tasks are before one as it was told.
void CheckPlaces(Index* index);
// Groups that always have something waiting get worker time by their weights.
void CheckShares(Index* index);

}  // namespace penstock::histcheck

#endif  // PENSTOCK_TESTS_RELIABILITY_CHECKER_RULES_H_
