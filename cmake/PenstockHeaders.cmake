# Who finds which headers.
#
# In here includes are written from the project's root. Everybody else has ${PROJECT_BINARY_DIR}/include, the same as what is
# installed: the public headers alone, all in penstock/. Their own common/clock.h or client/client.h stays theirs.
define_property(TARGET PROPERTY PENSTOCK_INSIDE INHERITED)
set_property(DIRECTORY PROPERTY PENSTOCK_INSIDE ON)
set(PENSTOCK_INSIDE $<BOOL:$<TARGET_PROPERTY:PENSTOCK_INSIDE>>)

# penstock_include_inside(TARGET FOLDER [SYSTEM]): TARGET, and what links to it in this project, includes from FOLDER.
function(penstock_include_inside target folder)
  target_include_directories(${target} ${ARGN} PUBLIC $<BUILD_INTERFACE:$<${PENSTOCK_INSIDE}:${folder}>>)
endfunction()

# penstock_public(NAME HEADERS...): makes penstock_NAME usable from outside as penstock::NAME, with HEADERS and every header that
# they include, at any depth. The global property PENSTOCK_PUBLIC_HEADERS gets the names of all.
function(penstock_public name)
  cmake_parse_arguments(ARG "" "" "HEADERS" ${ARGN})
  add_library(penstock::${name} ALIAS penstock_${name})
  target_compile_features(penstock_${name} INTERFACE cxx_std_23)
  # Without it, the #warning that Debian 12's Abseil provokes would fail a project that compiles with -Werror.
  target_compile_options(penstock_${name} INTERFACE $<$<COMPILE_LANGUAGE:CXX>:-Wno-cpp>)
  target_include_directories(penstock_${name} SYSTEM INTERFACE
    $<BUILD_INTERFACE:$<$<NOT:${PENSTOCK_INSIDE}>:${PROJECT_BINARY_DIR}/include>>)
  get_property(done GLOBAL PROPERTY PENSTOCK_PUBLIC_HEADERS)
  set(todo ${ARG_HEADERS})
  while(todo)
    list(POP_FRONT todo header)
    if(NOT header IN_LIST done)
      list(APPEND done ${header})
      penstock_write_public_header(${header} included)
      list(APPEND todo ${included})
    endif()
  endwhile()
  set_property(GLOBAL PROPERTY PENSTOCK_PUBLIC_HEADERS ${done})
endfunction()

# penstock_write_public_header(HEADER INCLUDED): writes include/penstock/HEADER, in which headers of this project are named by the
# way to them, so that they find each other whatever else is on the include path. INCLUDED gets their names from the root.
function(penstock_write_public_header header out)
  set(included)
  file(READ ${PROJECT_SOURCE_DIR}/${header} text)
  set_property(DIRECTORY ${PROJECT_SOURCE_DIR} APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${header})
  get_filename_component(folder ${header} DIRECTORY)
  string(REGEX MATCHALL "\n#include \"[a-z]+/[^\"\n]+\"" lines "${text}")
  foreach(line IN LISTS lines)
    string(REGEX REPLACE ".*\"(.*)\"" "\\1" name "${line}")
    if(name MATCHES "\\.pb\\.h$|^broker/|^tests/")
      message(FATAL_ERROR "${header} is public, so it must not include ${name}")
    elseif(name MATCHES "^(client|common|worker)/")
      list(APPEND included ${name})
      file(RELATIVE_PATH way /${folder} /${name})
      string(REPLACE "${line}" "\n#include \"${way}\"" text "${text}")
    endif()
  endforeach()
  set(${out} ${included} PARENT_SCOPE)

  # Only what changed, so that nobody compiles anew for nothing.
  set(file ${PROJECT_BINARY_DIR}/include/penstock/${header})
  set(old)
  if(EXISTS ${file})
    file(READ ${file} old)
  endif()
  if(NOT old STREQUAL text)
    file(WRITE ${file} "${text}")
  endif()
endfunction()
