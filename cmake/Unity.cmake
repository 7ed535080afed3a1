# Unity builds: several source files of a directory are compiled as one translation unit. tools/unity.py chooses the
# groups. ./dev runs it before each build; after an edit, a "redefinition" error from ninja alone means that it is due.
#
# rq_unity(target): groups the target's sources, except those with SKIP_UNITY_BUILD_INCLUSION or COMPILE_OPTIONS.
option(RQ_UNITY "compile several files as one: a faster full build, but a slower rebuild after one edit" ON)

if(RQ_UNITY)
  execute_process(COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/tools/unity.py ${CMAKE_BINARY_DIR}/units.cmake
                  COMMAND_ERROR_IS_FATAL ANY)
  include(${CMAKE_BINARY_DIR}/units.cmake)
endif()

function(rq_unity target)
  if(RQ_UNITY)  # deferred, because the caller may still set properties of its sources
    cmake_language(EVAL CODE "cmake_language(DEFER CALL rq_write_units ${target})")
  endif()
endfunction()

# CMake's own UNITY_BUILD writes absolute paths into the units, so another clone would not find them in ccache.
function(rq_write_units target)
  target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)  # takes them for headers
  get_target_property(sources ${target} SOURCES)
  set(units "")
  foreach(source ${sources})
    cmake_path(ABSOLUTE_PATH source)
    cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${CMAKE_SOURCE_DIR} OUTPUT_VARIABLE name)
    get_source_file_property(skip ${source} SKIP_UNITY_BUILD_INCLUSION)
    get_source_file_property(options ${source} COMPILE_OPTIONS)
    if(DEFINED rq_unit_${name} AND NOT skip AND NOT options)
      list(APPEND units ${rq_unit_${name}})
      string(REGEX REPLACE "^(src|tests)/(.*)" "#include \"\\2\"\n" line ${name})
      string(APPEND text_${rq_unit_${name}} "${line}")
      set_source_files_properties(${source} PROPERTIES HEADER_FILE_ONLY ON)
    endif()
  endforeach()
  list(REMOVE_DUPLICATES units)
  foreach(unit ${units})
    set(file ${CMAKE_CURRENT_BINARY_DIR}/${target}.units/${unit}.cc)
    file(GENERATE OUTPUT ${file} CONTENT "${text_${unit}}")
    target_sources(${target} PRIVATE ${file})
  endforeach()
endfunction()
