// What jemalloc reads at its start: jemalloc(3), "TUNING". MALLOC_CONF in the environment goes before it.

// Threads of its own give back what has not been used for two seconds, also while the broker is idle. Four arenas waste
// less than one for each thread. Huge pages: tables of millions of lanes come in pieces of 2 MiB, where a restart would
// spend half of its time on page faults.
extern "C" const char* malloc_conf;
const char* malloc_conf = "background_thread:true,dirty_decay_ms:2000,muzzy_decay_ms:0,narenas:4,thp:always";
