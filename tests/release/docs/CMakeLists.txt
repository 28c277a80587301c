# The commands in the manual work. Static checks of the manual are registered in tests/lint.
penstock_check(docs_pages
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/with_grpcurl ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/pages.py ${PROJECT_SOURCE_DIR}
          ${PROJECT_BINARY_DIR}/bin
  BUILDS programs examples REQUIRES python-grpc openssl COST 90 TIMEOUT 900)
