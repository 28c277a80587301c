#ifndef PENSTOCK_CLIENT_FILES_SPEC_H_
#define PENSTOCK_CLIENT_FILES_SPEC_H_

// Converts files to and from the API's messages.

#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "client/files/file.h"
#include "penstock/v1/task.pb.h"

namespace penstock::file_transfer {

File ToFile(const v1::TaskFile& file);

// InvalidArgument: the name or the content type is invalid. `field` is named in the error.
absl::Status CheckSource(std::string_view field, const std::string& name, const FileSource& source);
// Describes a source that is a File, under a new name. Errors are those of CheckSource.
absl::Status FillFile(std::string_view field, const std::string& name, const FileSource& source, v1::TaskFile* out);
// InvalidArgument also means that a source is not a File.
absl::Status FillFiles(const std::map<std::string, FileSource>& files, v1::TaskSpec* spec);

// Whether the broker has no room for a file. It has then deleted the upload, so a request must not be retried.
bool IsOutOfStorage(const absl::Status& status);

}  // namespace penstock::file_transfer

#endif  // PENSTOCK_CLIENT_FILES_SPEC_H_
