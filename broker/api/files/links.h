#ifndef PENSTOCK_BROKER_API_FILES_LINKS_H_
#define PENSTOCK_BROKER_API_FILES_LINKS_H_

// Signed links to files. They are result links whose `detail` selects the file.

#include <string>
#include <string_view>

#include "broker/api/tasks/result_links.h"

namespace penstock::broker {

inline constexpr LinkKind kFileLink = {"file link", "downloads/"};

// As in penstock.v1.ReadFileRequest.
struct LinkedFile {
  TaskId task;
  std::string name;
  bool input = false;
};

inline std::string FileLinkDetail(std::string_view name, bool input) { return (input ? "i" : "o") + std::string(name); }

// REQUIRES: the link was verified as a kFileLink.
inline LinkedFile FileOfLink(const ResultLink& link) {
  return {link.task, link.detail.substr(1), link.detail.front() == 'i'};
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_FILES_LINKS_H_
