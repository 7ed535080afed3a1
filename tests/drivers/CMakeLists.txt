# The drivers of clients/ with real processes. Their frameworks' test suites belong to ./dev clients.
set(environment RQLITED=$<TARGET_FILE:rqlited> PYTHONDONTWRITEBYTECODE=1)
function(driver_test name script)
  rq_test(NAME driver_${name} COMMAND ${isolated} ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/${script})
  set_tests_properties(driver_${name} PROPERTIES LABELS driver TIMEOUT 900 ENVIRONMENT "${environment};${ARGN}")
endfunction()

driver_test(python python_test.py)
driver_test(python_waiting waiting_test.py)
driver_test(python_interleavings interleavings_test.py)
driver_test(python_bulk bulk_test.py)
driver_test(python_migrations migration_test.py)
driver_test(python_results python_results_test.py)
driver_test(go_and_java compiled_test.py)
driver_test(java java_test.py)
driver_test(python_partitions partitions_test.py)
driver_test(typescript typescript_test.py)
foreach(driver python python_asyncio go java typescript)
  driver_test(${driver}_faults scenarios_test.py RQ_DRIVER=${driver})
  driver_test(${driver}_exactly_once exactly_once_test.py RQ_DRIVER=${driver})
endforeach()
# The compiler comes from npm, and these tests have only loopback.
set_tests_properties(driver_typescript driver_typescript_faults driver_typescript_exactly_once
  PROPERTIES FIXTURES_REQUIRED npm_packages)
