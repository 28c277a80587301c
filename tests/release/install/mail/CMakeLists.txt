# A project with habits that must not meet Penstock's: an older C++ and CMake policies, warnings as errors, a client/ and a common/ of its own, and
# google.rpc's messages, variables of any name. penstock.cmake is what client/docs/cpp.md says, written there by the test.
cmake_minimum_required(VERSION 3.16)
project(Mail LANGUAGES CXX)
find_package(Protobuf REQUIRED)
protobuf_generate_cpp(sources headers retry.proto)
add_library(retry STATIC ${sources})
target_include_directories(retry PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(retry PUBLIC protobuf::libprotobuf)

set(plugin OFF)
set(CMAKE_CXX_STANDARD 17)
set(CMAKE_INCLUDE_CURRENT_DIR ON)
include_directories(${CMAKE_CURRENT_SOURCE_DIR})
add_compile_options(-Wall -Wextra -Wconversion -Wold-style-cast -Wshadow -Werror)
add_executable(service service.cc)
add_executable(worker worker.cc)
target_link_libraries(service PRIVATE retry)
include(${CMAKE_BINARY_DIR}/penstock.cmake)

# Through libraries of the project's own: static, in the order that a linker wants, and shared.
add_library(outbox STATIC outbox.cc)
target_link_libraries(outbox PRIVATE penstock::client)
add_executable(letter letter.cc)
target_link_libraries(letter PRIVATE outbox)
add_library(outbox_shared SHARED outbox.cc)
target_link_libraries(outbox_shared PRIVATE penstock::client)
target_link_options(outbox_shared PRIVATE LINKER:--no-undefined)
