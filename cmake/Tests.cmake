# rq_test(NAME name COMMAND program [argument...]): like add_test(), but through tools/suite.py, which fails a suite that
# ran no case or skipped one, and records its time.
function(rq_test)
  cmake_parse_arguments(PARSE_ARGV 0 A "" NAME COMMAND)
  list(POP_FRONT A_COMMAND program)
  if(TARGET ${program})
    set(program $<TARGET_FILE:${program}>)
  endif()
  add_test(NAME ${A_NAME} COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/suite.py ${CMAKE_BINARY_DIR}/results
           ${A_NAME} ${program} ${A_COMMAND})
  set_tests_properties(${A_NAME} PROPERTIES SKIP_RETURN_CODE 77)
endfunction()

# rq_basic(test... [PROGRAMS target...]): adds tests to the first tier, which builds only the programs named here. Call it
# after setting their other labels. tests/README.md says what such a test may use.
add_custom_target(basic_programs)
function(rq_basic)
  cmake_parse_arguments(A "" "" PROGRAMS ${ARGN})
  set_property(TEST ${A_UNPARSED_ARGUMENTS} APPEND PROPERTY LABELS basic)
  if(A_PROGRAMS)
    add_dependencies(basic_programs ${A_PROGRAMS})
  endif()
endfunction()

set(isolated ${CMAKE_SOURCE_DIR}/tools/isolated)  # runs a test with loopback as its only network
