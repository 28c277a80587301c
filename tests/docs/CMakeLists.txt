# Tests, scripts, files and pages that the documentation names are there.
add_test(NAME docs_names_exist
         COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/names_exist.py ${PROJECT_SOURCE_DIR})
# Time is asked of common/clock.h.
add_test(NAME docs_clocks COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/clocks.py ${PROJECT_SOURCE_DIR})
# What the pages tell to type works.
add_test(NAME docs_pages
         COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/pages.py ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/bin)
