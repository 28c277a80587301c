# Formatters, linters and static checks. They need no build, so deploy/test runs them first.
set(tests ${PROJECT_SOURCE_DIR}/tests)
set(here ${CMAKE_CURRENT_SOURCE_DIR})

penstock_check(cpp_format COMMAND ${here}/style cpp REQUIRES checkout clang-format COST 10)
penstock_check(shellcheck COMMAND ${here}/style shell REQUIRES checkout shellcheck COST 5)
penstock_check(duplicate_types COMMAND Python3::Interpreter ${here}/duplicate_types.py ${PROJECT_SOURCE_DIR} REQUIRES checkout)
penstock_check(manual_links COMMAND ${here}/manual_links ${PROJECT_BINARY_DIR})
penstock_check(docs_names_exist COMMAND Python3::Interpreter ${tests}/release/docs/names_exist.py ${PROJECT_SOURCE_DIR})
penstock_check(docs_source_links COMMAND Python3::Interpreter ${tests}/release/docs/source_links.py ${PROJECT_SOURCE_DIR} REQUIRES checkout)
penstock_check(docs_clocks COMMAND Python3::Interpreter ${tests}/release/docs/clocks.py ${PROJECT_SOURCE_DIR})
penstock_check(docs_warning_codes COMMAND Python3::Interpreter ${tests}/release/docs/warning_codes.py ${PROJECT_SOURCE_DIR})
penstock_check(mutations_fit COMMAND Python3::Interpreter ${tests}/reliability/mutations/mutate.py --check)
penstock_check(proto_comments_test COMMAND Python3::Interpreter ${tests}/unit/broker/rpc/proto_comments_test.py ${PROJECT_SOURCE_DIR})

# Their first run downloads tools.
set(options COST 60 TIMEOUT 900)
penstock_check(python_lint COMMAND ${PROJECT_SOURCE_DIR}/client/python/check lint REQUIRES python-venv ${options})
penstock_check(typescript_lint COMMAND ${PROJECT_SOURCE_DIR}/client/typescript/check lint REQUIRES node>=26 npm ${options})
penstock_check(go_lint COMMAND ${PROJECT_SOURCE_DIR}/client/go/check lint REQUIRES go>=1.27 ${options})
penstock_check(dashboard_lint COMMAND ${PROJECT_SOURCE_DIR}/broker/dashboard/check lint REQUIRES node>=26 npm ${options})

penstock_check(clang_tidy COMMAND Python3::Interpreter ${here}/tidy.py ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}
  AREA tidy BUILDS generated_sources REQUIRES checkout clang-tidy-22 TIMEOUT 3600)

penstock_check(lint_test COMMAND Python3::Interpreter ${here}/lint_test.py AREA runner FILTER unittest REQUIRES git clang-format clang-tidy-22)
