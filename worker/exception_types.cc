#include "worker/exception_types.h"

#include <cxxabi.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <span>
#include <utility>

#include "absl/status/statusor.h"

namespace penstock::internal {
namespace {

void AddTypeAndBases(const std::type_info& type, std::vector<std::string>* names) {
  std::string name = ReadableTypeName(type);
  if (std::ranges::find(*names, name) != names->end()) return;
  names->push_back(std::move(name));
#ifdef __GLIBCXX__  // other libraries do not declare these classes of the ABI
  if (const auto* single = dynamic_cast<const abi::__si_class_type_info*>(&type)) {
    AddTypeAndBases(*single->__base_type, names);
  } else if (const auto* multiple = dynamic_cast<const abi::__vmi_class_type_info*>(&type)) {
    for (const auto& base : std::span(&multiple->__base_info[0], multiple->__base_count)) {
      AddTypeAndBases(*base.__base_type, names);
    }
  }
#endif
}

}  // namespace

std::string ReadableTypeName(const std::type_info& type) {
  const std::unique_ptr<char, void (*)(void*)> readable(abi::__cxa_demangle(type.name(), nullptr, nullptr, nullptr),
                                                        std::free);
  return readable != nullptr ? readable.get() : type.name();
}

std::vector<std::string> ExceptionTypes(std::exception_ptr thrown) {
  std::vector<std::string> names;
  for (; thrown != nullptr; thrown = CauseOf(thrown)) {
    try {
      std::rethrow_exception(thrown);
    } catch (...) {
      AddTypeAndBases(*abi::__cxa_current_exception_type(), &names);
    }
  }
  return names;
}

absl::Status ThrownStatus(const std::exception_ptr& thrown) {
  if (thrown == nullptr) return absl::OkStatus();
  try {
    std::rethrow_exception(thrown);
  } catch (const absl::BadStatusOrAccess& access) {
    return access.status();
  } catch (const absl::Status& status) {
    return status;
  } catch (...) {
    return absl::OkStatus();
  }
}

std::exception_ptr CauseOf(const std::exception_ptr& thrown) {
  try {
    std::rethrow_exception(thrown);
  } catch (const std::nested_exception& nested) {
    return nested.nested_ptr();
  } catch (...) {
    return nullptr;
  }
}

}  // namespace penstock::internal
