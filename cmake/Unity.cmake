# Unity builds: several source files of a directory are compiled as one translation unit. tools/unity.py chooses the
# groups. ./dev runs it before each build; after an edit, a "redefinition" error from ninja alone means that it is due.
#
# rq_unity(target): groups the target's sources, except those with the property SKIP_UNITY_BUILD_INCLUSION.
option(RQ_UNITY "compile several files as one: a faster full build, but a slower rebuild after one edit" ON)

if(RQ_UNITY)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
  execute_process(COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/tools/unity.py ${CMAKE_BINARY_DIR}/units.cmake
                  COMMAND_ERROR_IS_FATAL ANY)
  include(${CMAKE_BINARY_DIR}/units.cmake)
endif()

function(rq_unity target)
  if(NOT RQ_UNITY)
    return()
  endif()
  set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
  target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)  # takes them for headers
  get_target_property(sources ${target} SOURCES)
  foreach(source ${sources})
    cmake_path(ABSOLUTE_PATH source)
    cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${CMAKE_SOURCE_DIR} OUTPUT_VARIABLE name)
    if(DEFINED rq_unit_${name})
      set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${rq_unit_${name}})
    endif()
  endforeach()
endfunction()
