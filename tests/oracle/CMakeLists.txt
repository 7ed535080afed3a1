# The judge: the SQLite version of the server with the same features, but without src/query/sqlite/engine.c.
add_library(plain_sqlite MODULE ${sqlite_dir}/sqlite3.c)
target_compile_definitions(plain_sqlite PRIVATE $<TARGET_PROPERTY:sqlite3,COMPILE_DEFINITIONS>)
target_compile_options(plain_sqlite PRIVATE -w -O0 -g0)  # compiles in seconds
set_target_properties(plain_sqlite PROPERTIES PREFIX "" C_VISIBILITY_PRESET default)

rq_test(NAME oracle_manual COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/differences.py)
rq_test(NAME oracle_programs
         COMMAND ${isolated} ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/oracle.py --seeds 1-160 --shrink 3)
rq_test(NAME oracle_more_programs
         COMMAND ${isolated} ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/oracle.py --seeds 161-640 --shrink 3)
rq_test(NAME oracle_database_prefix COMMAND ${isolated} ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/oracle.py
         --seeds 641-672 --shrink 1 --database prefix --relay)
rq_test(NAME oracle_database_login COMMAND ${isolated} ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/oracle.py
         --seeds 673-704 --shrink 1 --database login)
rq_test(NAME oracle_automatic_rollback COMMAND ${isolated} ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/oracle.py
         --replay ${CMAKE_CURRENT_SOURCE_DIR}/automatic_rollback.jsonl)
set_tests_properties(oracle_manual oracle_programs oracle_database_prefix oracle_database_login oracle_automatic_rollback
  oracle_more_programs PROPERTIES LABELS oracle TIMEOUT 900
  ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;RQLITE=$<TARGET_FILE:rqlite>;RQ_PLAIN_SQLITE=$<TARGET_FILE:plain_sqlite>")
set_property(TEST oracle_more_programs APPEND PROPERTY LABELS search)
