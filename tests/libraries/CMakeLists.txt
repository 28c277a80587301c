# The Python, TypeScript and Go libraries and the dashboard. Each has its tests in its own directory, behind a `check` script.
function(penstock_package_check area directory)
  penstock_check(${area}_test COMMAND ${PROJECT_SOURCE_DIR}/${directory}/check DEFAULT test FULL full FILTER argument
    AREA ${area} BUILDS programs penstock-histcheck REQUIRES ${ARGN} COST 120 PROCESSORS 2 TIMEOUT 1500
    PROPERTIES RESOURCE_LOCK ${area})
endfunction()

# Also the README's example, which packages the library in the same directory.
function(penstock_library_check language)
  string(TOLOWER ${language} area)
  penstock_package_check(${area} client/${area} python-grpc openssl etcd ${ARGN})
  penstock_check(${area}_quick_start
    COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/docs/readme.py ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/bin ${language}
    AREA ${area} BUILDS programs REQUIRES ${ARGN} COST 20 PROPERTIES RESOURCE_LOCK ${area})
endfunction()

penstock_library_check(Python python-venv)
penstock_library_check(TypeScript node>=20 npm)
penstock_library_check(Go go>=1.25)
penstock_package_check(dashboard broker/dashboard node>=20 npm chromium etcd)
