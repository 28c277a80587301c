#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_FILES_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_FILES_H_

#include <functional>
#include <optional>
#include <set>
#include <string>

#include "penstock/v1/workflow_service.pb.h"
#include "tests/simulation/mixed/census.h"
#include "tests/simulation/mixed/context.h"

namespace penstock::broker::mixed {

// Uploads a new file with the queue and lease of `command`. Nothing: a fault or a limit has ended the upload.
using Uploaded = std::function<void(const std::optional<v1::TaskFile>&)>;
void UploadRandomFile(Context& context, files::UploadCommand command, const std::string& name, const Uploaded& done);

// The files that one run attaches. A quarter of all tasks have some.
class RunFiles {
 public:
  RunFiles(Context& context, const Delivery& delivery)
      : context_(context), task_(delivery.task), token_(delivery.token) {}

  // `own_result` is unique to this run. An empty `step` means the end of the run. `done` must keep this object alive.
  void Attach(const std::string& queue, const std::string& step, const std::string& own_result,
              const std::function<void()>& done);
  void SawStep(const v1::Step& step);
  void SendsCheckpoint(const std::string& own_result);
  void Completed(const std::string& own_result);

 private:
  Context& context_;
  const TaskId task_;
  const FencingToken token_;
  std::set<std::string> expected_;
};

// The store's audit checks the references, and that no chunk is leaked.
void CheckFiles(Context& context, const Census& census, const StoreReader& store);

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_FILES_H_
