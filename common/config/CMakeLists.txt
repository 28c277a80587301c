penstock_library(penstock_config
  SOURCES COLD loader.cc option_set.cc redaction.cc render.cc value_text.cc yaml_node.cc
  DEPENDS penstock_common absl::status absl::statusor absl::time
  PRIVATE_DEPENDS yaml-cpp)
target_include_directories(penstock_config SYSTEM PRIVATE ${CLI11_INCLUDE_DIR})
