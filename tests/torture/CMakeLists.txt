# Real processes while everything breaks: the short form. `./dev torture` is the long one.
rq_test(NAME torture_checkers COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/checkers_test.py)
set_tests_properties(torture_checkers PROPERTIES LABELS unit ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
rq_basic(torture_checkers)
rq_test(NAME torture_short COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/torture.py --short)
rq_test(NAME torture_row_locks COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/torture.py
         --row-locks all --edition 1 --databases none --seed 1 --seconds 4 --faults kill_leader)
rq_test(NAME torture_triggers COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/torture.py
         --row-locks all --edition 2 --databases none --seed 1 --seconds 4 --faults kill_leader)
rq_test(NAME torture_mistakes COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/mistakes.py
         --minutes 0 --scale 0.2 --write-timeout 3s --seed 1)
rq_test(NAME torture_operations COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/operations.py
         --seed 1 --faults damaged_copy,too_much_data,many_connections)
set_tests_properties(torture_short torture_row_locks torture_triggers torture_mistakes torture_operations
  PROPERTIES LABELS torture TIMEOUT 600 ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;PYTHONDONTWRITEBYTECODE=1")
