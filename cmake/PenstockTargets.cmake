# How every target of this project is compiled. Nothing here leaks into a project that includes Penstock.
include(PenstockColdCode)
include(PenstockHeaders)
include(PenstockUnity)

# ccache does not recognize GCC behind a wrapper named c++, and then shares no precompiled header between checkouts.
if("CCACHE_DEPEND=true" IN_LIST CMAKE_CXX_COMPILER_LAUNCHER AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  list(INSERT CMAKE_CXX_COMPILER_LAUNCHER 1 CCACHE_COMPILERTYPE=gcc)
endif()
# In depend mode, ccache does not make a path relative if the compiler has escaped it in the dependency file. Another checkout that
# hits the entry would then track the files of this one, and miss its own edits.
if(PROJECT_SOURCE_DIR MATCHES "[^A-Za-z0-9/._-]")
  list(REMOVE_ITEM CMAKE_CXX_COMPILER_LAUNCHER CCACHE_DEPEND=true)
endif()

# Debian 12's Abseil includes <ciso646>, which libstdc++ answers with a #warning.
add_compile_options(-Wno-cpp)

add_library(penstock_options INTERFACE)
target_compile_features(penstock_options INTERFACE cxx_std_23)
target_compile_options(penstock_options INTERFACE -Wall -Wextra -Wshadow -Wno-unused-parameter
                                                  -fno-omit-frame-pointer -fstack-protector-strong)
if(PENSTOCK_WERROR)
  target_compile_options(penstock_options INTERFACE -Werror)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  target_compile_options(penstock_options INTERFACE -Wthread-safety)
  # Clang 18 changed the mangling of some templates, such as a constructor of absl::Cord that Debian's library exports.
  target_compile_options(penstock_options INTERFACE -fclang-abi-compat=17)
elseif(PENSTOCK_UNITY)
  # It is for headers, and takes each source that a unity file includes for one.
  target_compile_options(penstock_options INTERFACE -Wno-subobject-linkage)
endif()
if(PENSTOCK_SANITIZE)
  target_compile_options(penstock_options INTERFACE -fsanitize=${PENSTOCK_SANITIZE} -fno-sanitize-recover=all)
  target_link_options(penstock_options INTERFACE -fsanitize=${PENSTOCK_SANITIZE})
  if(PENSTOCK_SANITIZE MATCHES "thread")
    # With this macro, Protobuf's map fields have another layout than in its compiled library. libstdc++ must still know.
    target_compile_options(penstock_options INTERFACE -U__SANITIZE_THREAD__ -D_GLIBCXX_TSAN=1)
  endif()
endif()
find_program(PENSTOCK_LLD ld.lld)
if(PENSTOCK_LLD)
  target_link_options(penstock_options INTERFACE -fuse-ld=lld)
endif()
# The same for all, also for what links to none of these: a compiler takes headers only as they were compiled.
target_compile_options(penstock_options INTERFACE -pthread)
target_compile_definitions(penstock_options INTERFACE $<TARGET_PROPERTY:fmt::fmt,INTERFACE_COMPILE_DEFINITIONS>
                                                      $<TARGET_PROPERTY:protobuf::libprotobuf,INTERFACE_COMPILE_DEFINITIONS>
                                                      $<TARGET_PROPERTY:spdlog::spdlog,INTERFACE_COMPILE_DEFINITIONS>)
# On Debian 13, gRPC passes on -DNOMINMAX from pkg-config.
target_compile_options(penstock_options INTERFACE $<FILTER:$<TARGET_PROPERTY:gRPC::grpc++,INTERFACE_COMPILE_OPTIONS>,INCLUDE,^-D>)

set(PENSTOCK_PRECOMPILED
  <algorithm> <atomic> <chrono> <deque> <filesystem> <fstream> <functional> <future> <iostream> <map> <memory> <optional> <random>
  <set> <sstream> <string> <thread> <variant> <vector>
  <absl/container/flat_hash_map.h> <absl/status/statusor.h> <absl/time/clock.h> <absl/time/time.h> <fmt/format.h> <spdlog/spdlog.h>
  <google/protobuf/duration.pb.h> <google/protobuf/generated_message_reflection.h> <google/protobuf/timestamp.pb.h>)

# penstock_header_target(KIND): defines penstock_KIND_headers, which precompiles third-party headers with the options of that KIND
# of code: library, cold or test.
function(penstock_header_target kind)
  set(headers penstock_${kind}_headers)
  if(TARGET ${headers})
    return()
  endif()
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/generated/empty.cc CONTENT "")
  add_library(${headers} OBJECT ${PROJECT_BINARY_DIR}/generated/empty.cc)
  target_link_libraries(${headers} PRIVATE penstock_options absl::flat_hash_map absl::statusor absl::time protobuf::libprotobuf spdlog::spdlog)
  if(NOT kind STREQUAL "library")
    target_compile_options(${headers} PRIVATE -O0)
  endif()
  if(kind STREQUAL "test")
    target_link_libraries(${headers} PRIVATE GTest::gmock)
    list(APPEND PENSTOCK_PRECOMPILED <gmock/gmock.h> <gtest/gtest.h>)
  else()
    set_target_properties(${headers} PROPERTIES POSITION_INDEPENDENT_CODE ON)
  endif()
  target_precompile_headers(${headers} PRIVATE ${PENSTOCK_PRECOMPILED})
endfunction()

# penstock_precompiled(TARGET KIND): TARGET uses precompiled headers, which saves up to half of its compile time. KIND is library,
# program or test. Does nothing inside another project, which has its own options and ccache settings.
function(penstock_precompiled target kind)
  if(NOT PROJECT_IS_TOP_LEVEL)
    return()
  endif()
  # With -fPIC, a program can share the libraries' headers. POSITION_INDEPENDENT_CODE would give it -fPIE.
  if(kind STREQUAL "program")
    set(kind library)
    target_compile_options(${target} PRIVATE $<$<STREQUAL:$<TARGET_PROPERTY:PRECOMPILE_HEADERS_REUSE_FROM>,penstock_library_headers>:-fPIC>)
  endif()
  penstock_header_target(${kind})
  target_precompile_headers(${target} REUSE_FROM penstock_${kind}_headers)
  penstock_cold_precompiled(${target})
endfunction()

# penstock_linked(OUT TARGET...): TARGETs and every library of this project that they link to, at any depth.
function(penstock_linked out)
  set(todo ${ARGN})
  set(found)
  while(todo)
    list(POP_FRONT todo target)
    if(target IN_LIST found)
      continue()
    endif()
    list(APPEND found ${target})
    get_target_property(links ${target} INTERFACE_LINK_LIBRARIES)
    foreach(link ${links})
      string(REGEX REPLACE "^\\$<LINK_ONLY:(.*)>$" "\\1" link "${link}")
      if(link MATCHES "^penstock_")
        list(APPEND todo ${link})
      endif()
    endforeach()
  endwhile()
  set(${out} ${found} PARENT_SCOPE)
endfunction()

# penstock_library(NAME SOURCES... DEPENDS...): a static library of this project; includes are written from the project's root.
function(penstock_library name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPENDS;PRIVATE_DEPENDS" ${ARGN})
  add_library(${name} STATIC)
  penstock_sources(${name} ${ARG_SOURCES})
  set_target_properties(${name} PROPERTIES POSITION_INDEPENDENT_CODE ON)
  penstock_include_inside(${name} ${PROJECT_SOURCE_DIR})
  target_link_libraries(${name} PUBLIC ${ARG_DEPENDS} PRIVATE $<BUILD_INTERFACE:penstock_options> ${ARG_PRIVATE_DEPENDS})
  penstock_precompiled(${name} library)
endfunction()

# penstock_program(NAME SOURCES... DEPENDS...): a program in ${PROJECT_BINARY_DIR}/bin.
function(penstock_program name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPENDS" ${ARGN})
  add_executable(${name})
  penstock_sources(${name} ${ARG_SOURCES})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
  target_link_libraries(${name} PRIVATE penstock_options ${ARG_DEPENDS})
  penstock_precompiled(${name} program)
endfunction()

# penstock_embed(FUNCTION OUTPUT INPUT DEPENDS...): OUTPUT becomes a source file that holds the file or folder INPUT.
function(penstock_embed function output input)
  cmake_parse_arguments(ARG "" "" "DEPENDS" ${ARGN})
  set(script ${PROJECT_SOURCE_DIR}/cmake/PenstockEmbed.cmake)
  add_custom_command(
    OUTPUT ${output}
    COMMAND ${CMAKE_COMMAND} -DFUNCTION=${function} -DOUTPUT=${output} -DINPUT=${input} -P ${script}
    DEPENDS ${script} ${ARG_DEPENDS} VERBATIM)
endfunction()

# penstock_jemalloc(PROGRAM SOURCES...): memory that one thread allocates and another frees, as a task's is, is slow with glibc's
# allocator and leaves holes in its heaps, which it keeps. SOURCES set jemalloc up. Sanitizers bring their own allocator.
function(penstock_jemalloc program)
  if(NOT PENSTOCK_SANITIZE)
    target_link_libraries(${program} PRIVATE PkgConfig::PENSTOCK_JEMALLOC)
    target_sources(${program} PRIVATE ${ARGN})
    penstock_check_jemalloc_profiling()
    if(ARGN AND PENSTOCK_JEMALLOC_HAS_PROFILING)
      set_source_files_properties(${ARGN} PROPERTIES COMPILE_DEFINITIONS PENSTOCK_JEMALLOC_HAS_PROFILING SKIP_PRECOMPILE_HEADERS ON)
    endif()
  endif()
endfunction()

# Sets the cache variable PENSTOCK_JEMALLOC_HAS_PROFILING. A cross build assumes it, as is true for Debian's jemalloc.
function(penstock_check_jemalloc_profiling)
  if(CMAKE_CROSSCOMPILING)
    set(PENSTOCK_JEMALLOC_HAS_PROFILING ON CACHE BOOL "jemalloc was built with --enable-prof")
    return()
  endif()
  include(CheckCXXSourceRuns)
  set(CMAKE_REQUIRED_LIBRARIES PkgConfig::PENSTOCK_JEMALLOC)
  check_cxx_source_runs([[
    #include <jemalloc/jemalloc.h>
    int main() {
      bool enabled = false;
      size_t size = sizeof(enabled);
      return mallctl("config.prof", &enabled, &size, nullptr, 0) != 0 || !enabled;
    }]] PENSTOCK_JEMALLOC_HAS_PROFILING)
endfunction()

# penstock_cold_code(TARGET...): the dev preset compiles TARGETs at -Og, which saves a third of their compile time.
function(penstock_cold_code)
  if(PENSTOCK_UNOPTIMIZED_COLD_CODE)
    foreach(target ${ARGN})
      target_compile_options(${target} PRIVATE -Og)
      # GCC rejects a header that was precompiled at -O2.
      set_target_properties(${target} PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
    endforeach()
  endif()
endfunction()

# penstock_unoptimised(TARGET...): for code of tests whose speed does not matter. Half of the time in which it compiles would go
# to optimising assertions and command lines. What it tests is optimised.
function(penstock_unoptimised)
  foreach(target ${ARGN})
    target_compile_options(${target} PRIVATE -O0)
    target_link_libraries(${target} PRIVATE GTest::gmock)
    set_target_properties(${target} PROPERTIES POSITION_INDEPENDENT_CODE OFF)
    penstock_precompiled(${target} test)
  endforeach()
endfunction()
