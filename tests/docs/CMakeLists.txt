# What the manual shows, run against fresh nodes.
rq_test(NAME docs COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/docs_test.py)
set_tests_properties(docs PROPERTIES LABELS docs TIMEOUT 300
  ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;PYTHONDONTWRITEBYTECODE=1")
rq_test(NAME basic_docs COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/docs_test.py)
set_tests_properties(basic_docs PROPERTIES TIMEOUT 900
  ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;PYTHONDONTWRITEBYTECODE=1;RQ_BASIC=1")
rq_basic(basic_docs PROGRAMS rqbench)

# docs/openapi.yaml against real nodes.
rq_test(NAME docs_openapi COMMAND ${isolated} ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/openapi_test.py)
set_tests_properties(docs_openapi PROPERTIES LABELS docs TIMEOUT 300
  ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;PYTHONDONTWRITEBYTECODE=1")

rq_test(NAME docs_index COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/index_test.py)
set_tests_properties(docs_index PROPERTIES LABELS docs TIMEOUT 60)

# The trials themselves are `./dev limits`.
rq_test(NAME docs_limits COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tests/limits/limits.py --check)
set_tests_properties(docs_limits PROPERTIES LABELS docs TIMEOUT 60)
