# The report handler: a library, for tests, and the plug-in that penstock-worker loads.
penstock_library(penstock_report
  SOURCES case_time.cc html_text.cc junit_case.cc junit_reader.cc junit_suites.cc report_charts.cc
          report_files.cc report_handler.cc report_html.cc report_model.cc report_request.cc xml_cleaner.cc
  DEPENDS penstock_common absl::status absl::statusor absl::time
  PRIVATE_DEPENDS EXPAT::EXPAT fmt::fmt)
target_include_directories(penstock_report PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})

add_library(penstock_report_plugin MODULE report_plugin.cc)
set_target_properties(penstock_report_plugin PROPERTIES
  PREFIX "" OUTPUT_NAME penstock-report
  LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/penstock/plugins
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON
  LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/report_plugin.map)
target_link_libraries(penstock_report_plugin PRIVATE penstock_options penstock_report)
# A plug-in exports its entry and nothing else: what it is made of must not meet other copies of it in the worker.
target_link_options(penstock_report_plugin PRIVATE
  LINKER:--version-script=${CMAKE_CURRENT_SOURCE_DIR}/report_plugin.map LINKER:--as-needed)
