#include <jemalloc/jemalloc.h>

#include "common/profiling/jemalloc_options.h"

// jemalloc reads this at startup. MALLOC_CONF overrides it.
const char* malloc_conf = PENSTOCK_JEMALLOC_PROFILING_OPTIONS;
