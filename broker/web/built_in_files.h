#ifndef PENSTOCK_BROKER_WEB_BUILT_IN_FILES_H_
#define PENSTOCK_BROKER_WEB_BUILT_IN_FILES_H_

// Files that the build has put into the program (cmake/PenstockEmbed.cmake).

#include <map>
#include <string>
#include <string_view>

namespace penstock::broker {

using BuiltInFiles = std::map<std::string, std::string_view, std::less<>>;

// None, if the broker was built without Node.js.
BuiltInFiles DashboardFiles();
// One: the FileDescriptorSet of the API, with its comments.
BuiltInFiles ApiDescriptorFiles();

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_BUILT_IN_FILES_H_
