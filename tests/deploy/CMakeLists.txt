# The entry script of the container, the examples, the unit.
set(programs RQLITED=$<TARGET_FILE:rqlited> RQLITE=$<TARGET_FILE:rqlite> PYTHONDONTWRITEBYTECODE=1)
rq_test(NAME deploy COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/deploy_test.py)
set_tests_properties(deploy PROPERTIES LABELS deploy TIMEOUT 300
  ENVIRONMENT "${programs}")
rq_test(NAME deploy_tarball
         COMMAND ${isolated} ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/tarball_test.py ${CMAKE_BINARY_DIR})
set_tests_properties(deploy_tarball PROPERTIES LABELS deploy TIMEOUT 300 RESOURCE_LOCK install)
set_tests_properties(deploy PROPERTIES RESOURCE_LOCK install)
