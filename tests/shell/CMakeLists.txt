# The shell as a process, against a server that answers what the test tells it to.
foreach(name shell terminal)
  rq_test(NAME ${name}_process COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  set_tests_properties(${name}_process PROPERTIES LABELS shell TIMEOUT 300
    ENVIRONMENT "RQLITE=$<TARGET_FILE:rqlite>;PYTHONDONTWRITEBYTECODE=1")
endforeach()

# The other tools: rqbench, completions.
set(programs RQLITED=$<TARGET_FILE:rqlited> RQLITE=$<TARGET_FILE:rqlite> RQBENCH=$<TARGET_FILE:rqbench>
  PYTHONDONTWRITEBYTECODE=1)
rq_test(NAME tools_process COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/tools_test.py)
set_tests_properties(tools_process PROPERTIES LABELS shell TIMEOUT 300
  ENVIRONMENT "${programs}")

# The shell against real nodes, judged by plain SQLite.
foreach(name session round_trip rewind undo databases outcomes backfill backfill_rules dry_run input large_restore
  foreign_dumps foreign_files users cancel)
  rq_test(NAME shell_${name} COMMAND ${isolated} ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  set_tests_properties(shell_${name} PROPERTIES LABELS shell TIMEOUT 600 ENVIRONMENT "${programs}")
endforeach()
