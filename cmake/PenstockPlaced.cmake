# Installs what names other installed files by their full path, which is known only now: the units, and worker.yaml with its
# plug-in. Run by `cmake --install`, and by tests/release/install/units_test.py with cmake -P; needs
#
#   CMAKE_INSTALL_PREFIX, and $ENV{DESTDIR} as always
#   PLACED_SOURCE_DIR                                this project
#   PLACED_BINDIR PLACED_LIBDIR PLACED_DATADIR       below the prefix
#   PLACED_COMPONENT                                 broker, worker or relay

# `cmake --install --prefix` takes a path from where it is called.
get_filename_component(prefix "${CMAKE_INSTALL_PREFIX}" ABSOLUTE)

# placed_write(TO TEXT): writes TEXT to TO below the prefix.
function(placed_write to text)
  set(file "${prefix}/${to}")
  message(STATUS "Installing: $ENV{DESTDIR}${file}")
  file(WRITE "$ENV{DESTDIR}${file}" "${text}")
  file(CHMOD "$ENV{DESTDIR}${file}" PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
  # install_manifest.txt lists it with the rest.
  set(CMAKE_INSTALL_MANIFEST_FILES ${CMAKE_INSTALL_MANIFEST_FILES} "${file}" PARENT_SCOPE)
endfunction()

# In a unit, the command stands in quotes, so that a blank does not end it; % would begin a specifier. (A command whose path
# has quotes or backslashes itself is refused by systemd, however they are written.)
string(REPLACE "%" "%%" bin "${prefix}/${PLACED_BINDIR}")
# Documentation= is a list of URIs.
string(REPLACE "%" "%25" doc "${prefix}/${PLACED_DATADIR}/doc")
string(REPLACE " " "%20" doc "${doc}")
string(REPLACE "%" "%%" doc "${doc}")
file(GLOB units "${PLACED_SOURCE_DIR}/deploy/systemd/penstock-${PLACED_COMPONENT}*.service")
if(PLACED_COMPONENT STREQUAL "broker")
  file(GLOB offsite_units "${PLACED_SOURCE_DIR}/deploy/systemd/penstock-offsite.*")
  list(APPEND units ${offsite_units})
endif()
foreach(unit IN LISTS units)
  file(READ "${unit}" text)
  string(REGEX REPLACE "/usr/bin/(penstock-[a-z]+)" "\"@BIN@/\\1\"" text "${text}")
  string(REPLACE "@BIN@" "${bin}" text "${text}")
  string(REPLACE "/usr/share/doc" "${doc}" text "${text}")
  get_filename_component(name "${unit}" NAME)
  placed_write("lib/systemd/system/${name}" "${text}")
endforeach()

if(PLACED_COMPONENT STREQUAL "worker")
  # In YAML's single quotes only the quote itself is special.
  string(REPLACE "'" "''" lib "${prefix}/${PLACED_LIBDIR}")
  file(READ "${PLACED_SOURCE_DIR}/deploy/worker.yaml" text)
  string(REGEX REPLACE "/usr/lib/(penstock/plugins/[^ \n]+)" "'@LIB@/\\1'" text "${text}")
  string(REPLACE "@LIB@" "${lib}" text "${text}")
  placed_write("${PLACED_DATADIR}/penstock/worker.yaml" "${text}")
endif()
