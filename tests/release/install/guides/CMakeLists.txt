# guides_test.py generates the sources, and penstock.cmake, which finds or fetches Penstock.
cmake_minimum_required(VERSION 4.4)
project(Guides LANGUAGES CXX)
# ccache cannot cache a compilation that is prepared for modules.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
include(penstock.cmake)

# Compilers hide the warnings of system headers.
set(CMAKE_NO_SYSTEM_FROM_IMPORTED ON)
add_compile_options(-Wall -Wextra -Werror)
file(GLOB sources *.cc)
foreach(source IN LISTS sources)
  cmake_path(GET source STEM program)
  add_executable(${program} ${source})
  target_link_libraries(${program} PRIVATE penstock::client penstock::worker)
endforeach()
target_link_libraries(tasks PRIVATE penstock::testing)
target_link_libraries(workflows PRIVATE penstock::testing)
