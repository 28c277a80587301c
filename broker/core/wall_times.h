#ifndef PENSTOCK_BROKER_CORE_WALL_TIMES_H_
#define PENSTOCK_BROKER_CORE_WALL_TIMES_H_

// The door between wall time, which callers name and read, and partition time, which the core counts (clock_note.h).
// Both are the same until the machine's clock has been set while a broker ran.

#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "broker/model/types.h"

namespace penstock::broker {

// Moments that a command names. A schedule's times stay wall time.
void ToPartitionTime(Span offset, Command* command);

// Every time in what the core answers, but a schedule's ticks, which are wall time already.
void ToWallTime(Span offset, Effects* effects);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_WALL_TIMES_H_
