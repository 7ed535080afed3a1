# component(NAME [DEPS component...] [LIBS target...] [TEST_DEPS component...])
#
# Makes the library rq_NAME of the *.cc files of the calling folder (without *_test.cc), and, of its
# *_test.cc files, the test program test_NAME (label "unit").
# DEPS are other components: the only folders whose headers this one may include. LIBS are third-party
# targets.
set(RQ_WARNINGS -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wnon-virtual-dtor
    -Woverloaded-virtual -Wno-missing-field-initializers)
option(RQ_WERROR "warnings are errors" ON)
if(RQ_WERROR)
  list(APPEND RQ_WARNINGS -Werror)
endif()

function(component name)
  cmake_parse_arguments(A "" "" "DEPS;LIBS;TEST_DEPS" ${ARGN})
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
  set(tests ${sources})
  list(FILTER tests INCLUDE REGEX "_test\\.cc$")
  list(FILTER sources EXCLUDE REGEX "_test\\.cc$")
  set(deps)
  foreach(dep ${A_DEPS})
    list(APPEND deps rq_${dep})
  endforeach()
  if(sources)
    add_library(rq_${name} STATIC ${sources})
    set(scope PUBLIC)
    target_compile_options(rq_${name} PRIVATE $<$<COMPILE_LANGUAGE:CXX>:${RQ_WARNINGS}>)
    rq_precompiled(rq_${name})
    rq_unity(rq_${name})
  else()
    add_library(rq_${name} INTERFACE)
    set(scope INTERFACE)
  endif()
  target_include_directories(rq_${name} ${scope} ${CMAKE_SOURCE_DIR}/src)
  target_link_libraries(rq_${name} ${scope} ${deps} ${A_LIBS})
  if(RQ_TESTS AND tests)
    set(test_deps)
    foreach(dep ${A_TEST_DEPS})
      list(APPEND test_deps rq_${dep})
    endforeach()
    add_executable(test_${name} ${tests})
    target_compile_options(test_${name} PRIVATE ${RQ_WARNINGS})
    target_include_directories(test_${name} PRIVATE ${CMAKE_SOURCE_DIR}/tests)
    rq_precompiled(test_${name} TEST)
    rq_unity(test_${name})
    target_link_libraries(test_${name} PRIVATE rq_${name} ${test_deps} GTest::gtest GTest::gtest_main)
    add_test(NAME unit_${name} COMMAND test_${name})
    set_tests_properties(unit_${name} PROPERTIES LABELS unit TIMEOUT 600)
  endif()
endfunction()

# messages(LIBRARY FILE [LIBRARY...])
#
# Makes LIBRARY of the protobuf messages in FILE of the calling folder; whoever includes its header names the folder.
# The other libraries, made so as well, are those of the files that it imports.
add_custom_target(generated_sources)  # what clang-tidy needs of a build
function(messages name file)
  get_filename_component(folder ${CMAKE_CURRENT_SOURCE_DIR} NAME)
  get_filename_component(stem ${file} NAME_WE)
  set(generated ${CMAKE_BINARY_DIR}/generated)
  set(out ${generated}/${folder}/${stem}.pb)
  set(files ${CMAKE_CURRENT_SOURCE_DIR}/${file})
  foreach(library ${ARGN})
    get_target_property(imported ${library} RQ_MESSAGES)
    list(APPEND files ${imported})
  endforeach()
  add_custom_command(OUTPUT ${out}.cc ${out}.h
    COMMAND protobuf::protoc --proto_path=${CMAKE_SOURCE_DIR}/src --cpp_out=${generated}
            ${CMAKE_CURRENT_SOURCE_DIR}/${file}
    DEPENDS ${files})
  file(MAKE_DIRECTORY ${generated}/${folder})
  add_library(${name} STATIC ${out}.cc ${out}.h)
  add_dependencies(generated_sources ${name})
  set_target_properties(${name} PROPERTIES RQ_MESSAGES "${files}")
  target_include_directories(${name} SYSTEM PUBLIC ${generated})
  target_link_libraries(${name} PUBLIC dep_protobuf ${ARGN})
endfunction()
