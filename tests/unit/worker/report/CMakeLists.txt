# Plug-ins can be plain C. Its compiler may be another one than that of C++, whose precompiled headers are in files of other names.
set(cxx_pch_extension ${CMAKE_PCH_EXTENSION})
enable_language(C)
set(CMAKE_PCH_EXTENSION ${cxx_pch_extension})

# Plug-ins for the tests of the ABI.
add_library(test_plain_c_plugin MODULE plain_c_plugin.c)
target_compile_options(test_plain_c_plugin PRIVATE -Wall -Wextra -Wpedantic -Werror)
set_target_properties(test_plain_c_plugin PROPERTIES C_STANDARD 11 C_EXTENSIONS OFF)
add_library(test_lambda_plugin MODULE lambda_plugin.cc)
target_link_libraries(test_lambda_plugin PRIVATE penstock_options)
foreach(plugin test_plain_c_plugin test_lambda_plugin)
  target_include_directories(${plugin} PRIVATE ${PROJECT_SOURCE_DIR})
  set_target_properties(${plugin} PROPERTIES PREFIX "" C_VISIBILITY_PRESET hidden CXX_VISIBILITY_PRESET hidden
    LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
endforeach()

penstock_test(plugin_abi_test SOURCES plugin_abi_test.cc DEPENDS ${CMAKE_DL_LIBS} Threads::Threads LABELS quick)
add_dependencies(plugin_abi_test test_plain_c_plugin test_lambda_plugin)

penstock_test(report_reader_test
  SOURCES junit_reader_test.cc junit_dialects_test.cc case_time_test.cc xml_cleaner_test.cc report_model_test.cc
  DEPENDS penstock_report LABELS quick)
penstock_test(report_html_test SOURCES report_html_test.cc html_text_test.cc DEPENDS penstock_report EXPAT::EXPAT LABELS quick)
penstock_test(report_handler_test
  SOURCES report_handler_test.cc report_request_test.cc report_files_test.cc report_demo_pages_test.cc
          ${PROJECT_SOURCE_DIR}/client/examples/report_demo_pages.cc
  DEPENDS penstock_report ${CMAKE_DL_LIBS} LABELS quick)
add_dependencies(report_handler_test penstock_report_plugin)
