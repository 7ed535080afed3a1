# Real processes on loopback; each test has ports and directories of its own, so that several may run at once.
set(programs RQLITED=$<TARGET_FILE:rqlited> RQLITE=$<TARGET_FILE:rqlite> PYTHONDONTWRITEBYTECODE=1
  RQ_TEST_EXTENSIONS=${CMAKE_BINARY_DIR})

# Every NAME_test.py here is the test cluster_NAME. These get arguments; by hand, others make a longer search.
set(arguments_crash --stride 6)  # a sample: `crash_test.py` alone tries every call
set(arguments_cdc --seed 2)
foreach(name keys queue transactions doors)
  set(arguments_${name} --seed 1)
endforeach()

file(GLOB suites CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.py)
# All cases of these are for ./dev releases.
list(REMOVE_ITEM suites releases_test.py concurrent_upgrade_test.py driver_upgrade_test.py)
if(RQ_SECOND_ENGINE)
  list(APPEND programs RQLITED_NEXT=$<TARGET_FILE:rqlited_next>)
else()
  list(REMOVE_ITEM suites upgrade_test.py engine_upgrade_test.py)
endif()
foreach(suite ${suites})
  string(REGEX REPLACE "_test.py$" "" name ${suite})
  rq_test(NAME cluster_${name}
           COMMAND ${isolated} ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/${suite} ${arguments_${name}})
  set_tests_properties(cluster_${name} PROPERTIES LABELS cluster TIMEOUT 900 ENVIRONMENT "${programs}")

  # Its cases that are marked with @basic are also the test basic_NAME.
  file(STRINGS ${suite} marks REGEX "^@(harness\\.)?basic$")
  if(marks)
    rq_test(NAME basic_${name} COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/${suite})
    set_tests_properties(basic_${name} PROPERTIES TIMEOUT 900 ENVIRONMENT "${programs};RQ_BASIC=1")
    rq_basic(basic_${name})
  endif()
endforeach()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${suites})
set_tests_properties(cluster_databases_faults PROPERTIES TIMEOUT 1800)  # 12 minutes with RQ_LONG

# An SQLite extension in two versions, ext1/sample.so and ext2/sample.so.
foreach(version 1 2)
  add_library(test_extension_${version} MODULE extension/sample.c)
  target_include_directories(test_extension_${version} SYSTEM PRIVATE $<TARGET_PROPERTY:sqlite3,INTERFACE_INCLUDE_DIRECTORIES>)
  target_compile_definitions(test_extension_${version} PRIVATE VERSION=${version})
  set_target_properties(test_extension_${version} PROPERTIES PREFIX "" OUTPUT_NAME sample
    LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/ext${version})
endforeach()

add_library(jitter MODULE jitter/jitter.cc)
set_target_properties(jitter PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
