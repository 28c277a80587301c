// Debian's RocksDB is built without SSE 4.2, so it computes the checksums of its write-ahead log in software, which
// takes a third of a large commit's time. The library calls this function through the dynamic linker, which prefers the
// program's definition. cmake/cold_code.map exports it.

#include <cstddef>
#include <cstdint>

#include "common/crc32c.h"

#if defined(__x86_64__)
namespace rocksdb::crc32c {

[[gnu::visibility("default")]] uint32_t Extend(uint32_t crc, const char* data, size_t size);

uint32_t Extend(uint32_t crc, const char* data, size_t size) { return penstock::Crc32c({data, size}, crc); }

}  // namespace rocksdb::crc32c
#endif
