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
