foreach(name declarations groups queues revocation schedule_runs settings ticks updates)
  penstock_check(admin_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py FILTER unittest BUILDS programs REQUIRES python-grpc)
endforeach()
