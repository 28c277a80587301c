# The Python, TypeScript and Go libraries and the dashboard. Each has its tests in its own directory, behind a `check` script.
function(penstock_package_check area directory)
  penstock_check(${area}_test COMMAND ${PROJECT_SOURCE_DIR}/${directory}/check DEFAULT test FULL full FILTER argument
    AREA ${area} BUILDS programs penstock-histcheck REQUIRES ${ARGN} COST 120 PROCESSORS 2 TIMEOUT 2400
    PROPERTIES RESOURCE_LOCK ${area})
  set_tests_properties(${area}_test.full PROPERTIES TIMEOUT 5400)
endfunction()

# Also the tutorial, which installs the release packages.
function(penstock_library_check language)
  string(TOLOWER ${language} area)
  penstock_package_check(${area} client/${area} python-grpc openssl etcd nginx postgresql ${ARGN})
  penstock_check(${area}_quick_start
    COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/release/docs/readme.py ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/bin ${language}
    AREA ${area} BUILDS programs REQUIRES ${ARGN} patchelf COST 60 TIMEOUT 900 PROPERTIES RESOURCE_LOCK ${area})
endfunction()

penstock_library_check(Python python-venv)
penstock_library_check(TypeScript node>=26 npm)
penstock_library_check(Go go>=1.27)
penstock_package_check(dashboard broker/dashboard node>=26 npm chromium etcd nginx FULL_REQUIRES python-venv)

# All libraries together, in network namespaces. These tests build the drivers in the libraries' directories.
set(options AREA failover BUILDS programs FILTER unittest IMPORTS languages REQUIRES python-venv node>=26 npm go>=1.27 ip COST 30 TIMEOUT 1200)
set(cluster ${PROJECT_SOURCE_DIR}/tests/cluster)
penstock_check(load_balancers COMMAND ${cluster}/load_balancer_test.py DEFAULT ShippedTest.test_haproxy ShippedTest.test_nginx_layer_4 ${options}
  REQUIRES root etcd openssl curl haproxy nginx /usr/lib/nginx/modules/ngx_stream_module.so)
penstock_check(library_dns COMMAND ${cluster}/library_dns_test.py FULL_ONLY ${options} BUILDS language_driver)
set_tests_properties(load_balancers load_balancers.full library_dns PROPERTIES RESOURCE_LOCK "python;typescript;go")
