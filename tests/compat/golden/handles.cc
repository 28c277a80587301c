#include "tests/compat/golden/handles.h"

#include <fstream>
#include <stdexcept>

namespace penstock::broker::golden {

void WriteHandles(const Handles& handles, const std::string& path) {
  std::ofstream file(path);
  for (const auto& [name, handle] : handles)
    file << name << ' ' << handle.task.value() << ' ' << handle.token.value() << '\n';
  if (!file.flush()) throw std::runtime_error("cannot write " + path);
}

Handles ReadHandles(const std::string& path) {
  std::ifstream file(path);
  Handles handles;
  std::string name;
  uint64_t task = 0;
  uint64_t token = 0;
  while (file >> name >> task >> token) handles[name] = {TaskId(task), FencingToken(token)};
  if (!file.eof()) throw std::runtime_error("cannot read " + path);
  return handles;
}

}  // namespace penstock::broker::golden
