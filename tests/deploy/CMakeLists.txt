# The entry script of the container, the examples, the unit.
set(programs RQLITED=$<TARGET_FILE:rqlited> RQLITE=$<TARGET_FILE:rqlite> PYTHONDONTWRITEBYTECODE=1)
rq_test(NAME deploy COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/deploy_test.py)
set_tests_properties(deploy PROPERTIES LABELS deploy TIMEOUT 300
  ENVIRONMENT "${programs}")
rq_test(NAME deploy_tarball
         COMMAND ${isolated} ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/tarball_test.py ${CMAKE_BINARY_DIR})
set_tests_properties(deploy_tarball PROPERTIES LABELS deploy TIMEOUT 300 RESOURCE_LOCK install)
set_tests_properties(deploy PROPERTIES RESOURCE_LOCK install)
# A sample; ./dev shipped runs all. npm downloads its build tools, so this test isolates its own steps.
rq_test(NAME deploy_drivers COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/drivers_test.py
        typescript_from_git go_from_git)
set_tests_properties(deploy_drivers PROPERTIES LABELS deploy TIMEOUT 600 ENVIRONMENT "${programs}")
