# The dashboard's files, as a library. Without Node.js or its registry it has none, and the build says so.
set(files ${CMAKE_CURRENT_BINARY_DIR}/files)
set(script ${PROJECT_SOURCE_DIR}/cmake/PenstockDashboard.cmake)
if(PENSTOCK_BUILD_DASHBOARD)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS src/*)
  # The linter writes these types. As an input, they would make the build relink the broker while tests use it.
  list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/src/gen/api.ts)
  list(APPEND sources build.mjs package.json package-lock.json tsconfig.json)
endif()
add_custom_command(
  OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/built
  COMMAND ${CMAKE_COMMAND} -DWANTED=${PENSTOCK_BUILD_DASHBOARD} -DSOURCE=${CMAKE_CURRENT_SOURCE_DIR}
          -DWORK=${CMAKE_CURRENT_BINARY_DIR} -P ${script}
  DEPENDS ${script} ${sources}
  COMMENT "Building the dashboard" VERBATIM)
penstock_embed(DashboardFiles ${CMAKE_CURRENT_BINARY_DIR}/dashboard_files.cc ${files} DEPENDS ${CMAKE_CURRENT_BINARY_DIR}/built)
penstock_library(penstock_dashboard SOURCES ${CMAKE_CURRENT_BINARY_DIR}/dashboard_files.cc DEPENDS penstock_common)
