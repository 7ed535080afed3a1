# The browser's tests have only loopback, so the npm packages that they use are installed first.
add_test(NAME console_tools COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/npm.py)
set_tests_properties(console_tools PROPERTIES LABELS console TIMEOUT 600 COST 900 FIXTURES_SETUP npm_packages)
# The console in a headless browser, against real nodes.
rq_test(NAME console_checks COMMAND ${isolated} ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/checks_test.py)
set_tests_properties(console_checks PROPERTIES LABELS console TIMEOUT 1200 COST 300 FIXTURES_REQUIRED npm_packages
  ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;PYTHONDONTWRITEBYTECODE=1")
rq_test(NAME console_lint COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/lint_test.py)
set_tests_properties(console_lint PROPERTIES LABELS console TIMEOUT 300 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
rq_test(NAME console_unit COMMAND node --test ${CMAKE_CURRENT_SOURCE_DIR}/unit)
set_tests_properties(console_unit PROPERTIES LABELS console TIMEOUT 120)
rq_test(NAME console_headless COMMAND ${isolated} ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/headless_test.py)
set_tests_properties(console_headless PROPERTIES LABELS console TIMEOUT 300
  ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;RQLITE=$<TARGET_FILE:rqlite>;PYTHONDONTWRITEBYTECODE=1")
rq_test(NAME console_databases COMMAND ${isolated} ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/databases_test.py)
set_tests_properties(console_databases PROPERTIES LABELS console TIMEOUT 300
  ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;PYTHONDONTWRITEBYTECODE=1")
