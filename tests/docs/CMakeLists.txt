# What the manual shows, run against fresh nodes.
add_test(NAME docs COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/docs_test.py)
set_tests_properties(docs PROPERTIES LABELS docs TIMEOUT 300
  ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;PYTHONDONTWRITEBYTECODE=1")
