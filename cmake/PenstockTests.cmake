# Registers tests with CTest. deploy/test reads the labels that are set here (tests/runner/catalog.py).
include(${CMAKE_CURRENT_LIST_DIR}/PenstockTestPrograms.cmake)

# penstock_check(NAME COMMAND ARGUMENT... [OPTION...]): a test.
#
#   DEFAULT ARGUMENT...   more arguments in the default tier; the full tier then runs a second entry, NAME.full
#   FULL ARGUMENT...      more arguments for NAME.full, which must cover everything that DEFAULT does
#   FULL_ONLY             not part of the default tier
#   AREA NAME             for `deploy/test AREA`; default: the variable PENSTOCK_AREA, or the directory's name
#   BUILDS TARGET...      what must be built first
#   REQUIRES NAME...      programs or conditions (tests/runner/requirements.py) without which it is reported as skipped
#   FULL_BUILDS, FULL_REQUIRES   what NAME.full needs in addition
#   IMPORTS DIRECTORY...  directories of tests/ to add to PYTHONPATH, which always provides `harness` and `local_cluster`
#   FILTER STYLE          how the command takes a filter: gtest, unittest or argument
#   COST SECONDS          long tests start first
#   PROCESSORS N          slots that it takes; there are two per core
#   TIMEOUT SECONDS       only ends a test that hangs; default: 300, or 3,600 for entries of the full tier alone
#   LABELS LABEL...       "quick" also runs under AddressSanitizer, "tsan" under ThreadSanitizer
#   PROPERTIES NAME VALUE...
function(penstock_check name)
  cmake_parse_arguments(ARG "FULL_ONLY" "AREA;FILTER;COST;PROCESSORS;TIMEOUT"
                        "COMMAND;DEFAULT;FULL;BUILDS;REQUIRES;FULL_BUILDS;FULL_REQUIRES;IMPORTS;LABELS;PROPERTIES" ${ARGN})
  if(ARG_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "penstock_check(${name}): unknown arguments: ${ARG_UNPARSED_ARGUMENTS}")
  endif()
  if(ARG_FULL AND ARG_FILTER MATCHES "^(unittest|gtest)$")
    message(FATAL_ERROR "penstock_check(${name}): FULL could omit cases; remove it, so that the full tier runs all of them")
  endif()
  list(TRANSFORM ARG_IMPORTS PREPEND ${PROJECT_SOURCE_DIR}/tests/)
  string(JOIN : python_path ${PROJECT_SOURCE_DIR}/tests/support ${PROJECT_SOURCE_DIR}/deploy/lib/cluster ${ARG_IMPORTS})
  cmake_path(GET CMAKE_CURRENT_SOURCE_DIR FILENAME directory)
  set(areas ${ARG_AREA} ${PENSTOCK_AREA} ${directory})
  list(GET areas 0 area)
  list(TRANSFORM ARG_BUILDS PREPEND builds:)
  list(TRANSFORM ARG_REQUIRES PREPEND requires:)
  list(TRANSFORM ARG_FILTER PREPEND filter:)
  list(APPEND ARG_LABELS area:${area} ${ARG_BUILDS} ${ARG_REQUIRES} ${ARG_FILTER})
  foreach(property COST PROCESSORS TIMEOUT)
    if(ARG_${property})
      list(APPEND ARG_PROPERTIES ${property} ${ARG_${property}})
    endif()
  endforeach()
  if(ARG_FULL_ONLY)
    penstock_add_entry(${name} tier:full 3600)
  elseif(ARG_DEFAULT OR ARG_FULL)
    block()
      list(REMOVE_ITEM ARG_LABELS quick)  # AddressSanitizer runs the full entry, which has the same cases and more
      penstock_add_entry(${name} tier:default 300 ${ARG_DEFAULT})
    endblock()
    list(TRANSFORM ARG_FULL_BUILDS PREPEND builds:)
    list(TRANSFORM ARG_FULL_REQUIRES PREPEND requires:)
    list(APPEND ARG_LABELS ${ARG_FULL_BUILDS} ${ARG_FULL_REQUIRES})
    penstock_add_entry(${name}.full tier:full 3600 ${ARG_FULL})
  else()
    penstock_add_entry(${name} "tier:default;tier:full" 300)
  endif()
endfunction()

# A part of penstock_check, whose variables it reads.
function(penstock_add_entry name tiers timeout)
  set(environment PENSTOCK_BUILD=${PROJECT_BINARY_DIR} PENSTOCK_BIN=${PROJECT_BINARY_DIR}/bin PYTHONPATH=${python_path})
  if("tier:default" IN_LIST tiers)
    # A failed wait must print its traceback before CTest ends the test.
    list(APPEND environment PENSTOCK_WAIT_SECONDS=60)
  endif()
  add_test(NAME ${name} COMMAND ${ARG_COMMAND} ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS "${tiers};${ARG_LABELS}" TIMEOUT ${timeout} SKIP_RETURN_CODE 77
                                          ENVIRONMENT "${environment}")
  if(ARG_PROPERTIES)
    set_tests_properties(${name} PROPERTIES ${ARG_PROPERTIES})
  endif()
endfunction()

# penstock_test(NAME SOURCES... DEPENDS... [LABELS...] [REQUIRES...] [COST N] [PROCESSORS N] [TIMEOUT N]): the GoogleTest cases
# in SOURCES. They get their own program, unless tests/programs.cmake lists NAME.
function(penstock_test name)
  cmake_parse_arguments(ARG "" "COST;PROCESSORS;TIMEOUT" "SOURCES;DEPENDS;LABELS;REQUIRES" ${ARGN})
  penstock_test_target(${name} "${ARG_SOURCES}" "${ARG_DEPENDS}")
  foreach(label quick tsan)
    if(label IN_LIST ARG_LABELS)
      add_dependencies(${label}_tests ${name})
    endif()
  endforeach()
  if(PENSTOCK_SANITIZE)
    set(ARG_TIMEOUT 1200)
  endif()
  penstock_check(${name} COMMAND ${PROJECT_BINARY_DIR}/tests/${name} BUILDS ${name} FILTER gtest LABELS ${ARG_LABELS}
                 REQUIRES ${ARG_REQUIRES} COST ${ARG_COST} PROCESSORS ${ARG_PROCESSORS} TIMEOUT ${ARG_TIMEOUT})
endfunction()

# penstock_tool(TARGET...): programs that the default tier does not run. The target `tools` builds them, as deploy/test --full does.
add_custom_target(tools)
function(penstock_tool)
  set_target_properties(${ARGN} PROPERTIES EXCLUDE_FROM_ALL ON)
  add_dependencies(tools ${ARGN})
endfunction()
