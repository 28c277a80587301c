# Each of these compiles the programs again, which can take as long as the first deploy/demo until the compiler cache has them.
set(options FULL_ONLY COST 900 PROCESSORS 4 TIMEOUT 7200)
penstock_check(current_libraries COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/current_libraries ${options} REQUIRES micromamba)
penstock_check(debian13_demo COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/release/artifacts/debian13_source_test.py ${options}
  REQUIRES root git micromamba mmdebstrap PROPERTIES RESOURCE_LOCK minimal_debian)
