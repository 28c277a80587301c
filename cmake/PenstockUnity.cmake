# Unity builds. Headers take most of a source file's compile time, so several files form one translation unit.
#
# CMake's UNITY_BUILD is not used, because it defeats the compiler cache: it includes sources by absolute path, which differs in
# each checkout, and it batches by count, so one new file changes every later batch.
option(PENSTOCK_UNITY "Compile several source files as one translation unit" ON)
set(CMAKE_UNITY_BUILD OFF)

# penstock_write_unit(OUT NAME FILE...): OUT is a source that includes the FILEs. The variable PENSTOCK_UNITY_LOCAL_NAMES lists
# names with internal linkage that several of the files define.
function(penstock_write_unit out name)
  set(text "")
  foreach(file ${ARGN})
    cmake_path(ABSOLUTE_PATH file NORMALIZE)
    if(file MATCHES "\\.pb\\.cc$")
      cmake_path(RELATIVE_PATH file BASE_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
    else()
      cmake_path(RELATIVE_PATH file BASE_DIRECTORY ${PROJECT_SOURCE_DIR})
    endif()
    string(MAKE_C_IDENTIFIER ${file} suffix)
    foreach(local ${PENSTOCK_UNITY_LOCAL_NAMES})
      string(APPEND text "#undef ${local}\n#define ${local} ${local}_${suffix}\n")
    endforeach()
    string(APPEND text "#include \"${file}\"\n")
  endforeach()
  set(unit ${CMAKE_CURRENT_BINARY_DIR}/${name}.unity.cc)
  file(CONFIGURE OUTPUT ${unit} CONTENT "${text}" @ONLY)
  set(${out} ${unit} PARENT_SCOPE)
endfunction()

# penstock_sources(TARGET FILE... [UNIT FILE...]... [COLD FILE... [UNIT FILE...]...]): adds sources to TARGET. Each keyword starts
# a new translation unit. Keep a unit under about 30 s of compile time, since an edit recompiles all of it.
# The files after COLD do not run per task. Where they are not optimized (PenstockColdCode.cmake), they form a single unit.
function(penstock_sources target)
  cmake_parse_arguments(SOURCES "" "" "COLD" ${ARGN})
  if(SOURCES_COLD AND PENSTOCK_UNOPTIMIZED_COLD_CODE AND PENSTOCK_UNITY)
    list(REMOVE_ITEM SOURCES_COLD UNIT)
    penstock_cold_sources(${target} ${SOURCES_COLD})
    set(SOURCES_COLD)
  endif()
  set(files)
  set(index 0)
  foreach(word ${SOURCES_UNPARSED_ARGUMENTS} UNIT ${SOURCES_COLD} UNIT)
    if(word STREQUAL "UNIT")
      list(LENGTH files count)
      if(count GREATER 1 AND PENSTOCK_UNITY)
        penstock_write_unit(files ${target}_${index} ${files})
      endif()
      target_sources(${target} PRIVATE ${files})
      set(files)
      math(EXPR index "${index} + 1")
    else()
      list(APPEND files ${word})
    endif()
  endforeach()
endfunction()
