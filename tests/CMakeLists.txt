rq_test(NAME lint_layers COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/tools/check_layers.py)
rq_test(NAME lint_tidy COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/tools/tidy.py)
rq_test(NAME lint_references COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/tools/check_references.py)
rq_test(NAME unit_unity_groups COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/unity_test.py)
rq_test(NAME unit_runners COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/runners_test.py)
set_tests_properties(lint_layers lint_tidy lint_references PROPERTIES LABELS lint)
# All crates together: for a single one, cargo would select other features and compile the dependencies again.
rq_test(NAME slow_rust COMMAND ${RQ_CARGO} test --release --workspace)
set_tests_properties(slow_rust PROPERTIES LABELS slow TIMEOUT 1800 COST 600)
if(RQ_SYSTEM STREQUAL "debian;12")  # as has_linters in tools/system.bash
  rq_test(NAME lint_new_files
           COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/lint/lint.py --build ${CMAKE_BINARY_DIR})
  rq_test(NAME lint_finds_faults COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/lint/lint_test.py LintTest)
  rq_test(NAME lint_reads_every_file
           COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/lint/lint_test.py RepositoryTest)
  set_tests_properties(lint_reads_every_file PROPERTIES LABELS "lint;search" TIMEOUT 3600)
  set_tests_properties(lint_new_files lint_finds_faults PROPERTIES LABELS lint TIMEOUT 3600)
  set_tests_properties(lint_new_files PROPERTIES COST 600)  # a long test starts first
endif()
rq_test(NAME unit_system_packages COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/system_test.py)
rq_test(NAME unit_versions COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/versions_test.py)
set_tests_properties(unit_unity_groups unit_runners unit_system_packages unit_versions PROPERTIES LABELS unit)
rq_basic(unit_unity_groups unit_runners unit_system_packages unit_versions)

# Recorded exchanges against the real server.
set(player ${CMAKE_CURRENT_SOURCE_DIR}/conformance/play.py)
rq_test(NAME conformance_vectors COMMAND ${Python3_EXECUTABLE} ${player} --rqlited $<TARGET_FILE:rqlited>
         ${CMAKE_CURRENT_SOURCE_DIR}/conformance/vectors)
rq_test(NAME conformance_beyond COMMAND ${Python3_EXECUTABLE} ${player} --rqlited $<TARGET_FILE:rqlited>
         ${CMAKE_CURRENT_SOURCE_DIR}/conformance/beyond)
# A sample of them in a named database: redirects, permissions, backups. `./dev conformance` plays all.
foreach(mode prefix login)
  rq_test(NAME conformance_database_${mode} COMMAND ${Python3_EXECUTABLE} -B ${player} --rqlited $<TARGET_FILE:rqlited>
           --database ${mode} ${CMAKE_CURRENT_SOURCE_DIR}/conformance/vectors/auth.json
           ${CMAKE_CURRENT_SOURCE_DIR}/conformance/vectors/backup_cluster.json
           ${CMAKE_CURRENT_SOURCE_DIR}/conformance/vectors/basics.json)
  set_tests_properties(conformance_database_${mode} PROPERTIES LABELS conformance TIMEOUT 600)
endforeach()
# What the shell prints.
rq_test(NAME conformance_shell COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/conformance/play_shell.py
         --rqlited $<TARGET_FILE:rqlited> --rqlite $<TARGET_FILE:rqlite> --jobs 2)
set_tests_properties(conformance_vectors conformance_beyond conformance_shell PROPERTIES LABELS conformance TIMEOUT 1200
                     ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
rq_basic(conformance_vectors conformance_beyond conformance_shell conformance_database_prefix conformance_database_login
         PROGRAMS rqlited rqlite)
add_subdirectory(cluster)
add_subdirectory(drivers)
add_subdirectory(frameworks)
add_subdirectory(oracle)
add_subdirectory(torture)
add_subdirectory(shell)
add_subdirectory(deploy)
add_subdirectory(console)
add_subdirectory(docs)
add_subdirectory(fuzz)
