# The metrics port of penstock-worker, and the profiles of both programs.
add_library(workload_plugin MODULE workload_plugin.cc)
target_include_directories(workload_plugin PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(workload_plugin PRIVATE penstock_options)
set_target_properties(workload_plugin PROPERTIES PREFIX "" CXX_VISIBILITY_PRESET hidden)
penstock_tool(workload_plugin)

set(here ${CMAKE_CURRENT_SOURCE_DIR})
penstock_check(profiling_routes COMMAND ${here}/routes_test.py FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(profiling_pprof COMMAND ${here}/pprof_test.py FULL_ONLY FILTER unittest
  BUILDS programs workload_plugin REQUIRES python-grpc go>=1.27 COST 30)
