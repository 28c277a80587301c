#ifndef PENSTOCK_COMMON_PROFILING_JEMALLOC_OPTIONS_H_
#define PENSTOCK_COMMON_PROFILING_JEMALLOC_OPTIONS_H_

// For a program's malloc_conf. jemalloc can enable profiling only at startup, before any option is known, so it starts
// enabled but inactive. A jemalloc without profiling would print a warning about these options.
#ifdef PENSTOCK_JEMALLOC_HAS_PROFILING
#define PENSTOCK_JEMALLOC_PROFILING_OPTIONS "prof:true,prof_active:false"
#else
#define PENSTOCK_JEMALLOC_PROFILING_OPTIONS "stats_print:false"  // the default; a list entry must not be empty
#endif

#endif  // PENSTOCK_COMMON_PROFILING_JEMALLOC_OPTIONS_H_
