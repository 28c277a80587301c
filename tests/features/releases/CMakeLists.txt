# Workflows that are pinned to a release, on real brokers with workers that speak the wire protocol.
foreach(name pinning children moves cli)
  penstock_check(releases_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py
    LABELS quick FILTER unittest BUILDS programs REQUIRES python-grpc)
endforeach()
