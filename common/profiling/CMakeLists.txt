penstock_library(penstock_profiling
  SOURCES cpu_profiler.cc heap_profiler.cc profile.cc routes.cc stack_sampler.cc symbols.cc
  DEPENDS penstock_http_server
  PRIVATE_DEPENDS protobuf::libprotobuf rt ${CMAKE_DL_LIBS})
