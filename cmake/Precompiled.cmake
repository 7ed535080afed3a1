# Headers that most files include, parsed once for each kind of file: it takes a third off a build. They are no licence
# to leave an #include out: the preset asan builds without them.
#
# rq_precompiled(target [COMMAND|NODE|TEST]): COMMAND for code that uses that component, NODE for code that uses
# store or cluster, TEST for GoogleTest's programs, which also get RQ_TEST_OPTIONS.
option(RQ_PRECOMPILED "parse the common headers once" ON)

set(rq_common_headers <algorithm> <array> <atomic> <charconv> <chrono> <condition_variable> <cstdint> <cstring> <deque>
    <functional> <future> <map> <memory> <mutex> <optional> <set> <string> <string_view> <thread> <utility> <vector>
    <cmath> <list> <random> <span> <sstream> <unordered_map> <unordered_set> <variant>
    <filesystem> <fstream> <ranges> <base/clock.h> <base/result.h>
    <google/protobuf/arena.h> <google/protobuf/arenastring.h> <google/protobuf/extension_set.h>
    <google/protobuf/generated_enum_util.h> <google/protobuf/generated_message_util.h>
    <google/protobuf/io/coded_stream.h> <google/protobuf/message_lite.h> <google/protobuf/metadata_lite.h>
    <google/protobuf/repeated_field.h>)

# ccache needs the first. The others: in precompiled headers GCC 12 forgets what is a system header, and suspects the
# inside of std::string. Builds without them have these warnings.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  set(RQ_PCH_FLAGS -fpch-preprocess -Wno-restrict -Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread)
else()
  set(RQ_PCH_FLAGS "SHELL:-Xclang -fno-pch-timestamp")  # for ccache; CMake adds -fpch-instantiate-templates
endif()

function(rq_precompiled_library name)
  file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/generated/${name}.cc CONTENT "")
  add_library(${name} OBJECT ${CMAKE_BINARY_DIR}/generated/${name}.cc)
  target_compile_options(${name} PRIVATE ${RQ_WARNINGS} ${RQ_PCH_FLAGS})
  target_include_directories(${name} PRIVATE ${RQ_INCLUDE_DIRS})
  target_precompile_headers(${name} PRIVATE ${rq_common_headers} ${ARGN})
  if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)  # it stores absolute paths, so another clone must not get this file
    set_target_properties(${name} PROPERTIES CXX_COMPILER_LAUNCHER "")
  endif()
endfunction()

if(RQ_PRECOMPILED)
  rq_precompiled_library(rq_headers)
  rq_precompiled_library(rq_headers_command <command/outcome.h> <command/command.pb.h> <io/disk.h> <raft/engine.h>)
  target_link_libraries(rq_headers_command PRIVATE rq_command_pb)
  rq_precompiled_library(rq_headers_node <database/node.h> <http/api.h> <store/store.h>)
  target_link_libraries(rq_headers_node PRIVATE rq_cluster_pb rq_http rq_store)
  if(RQ_TESTS)
    rq_precompiled_library(rq_headers_test <command/command.pb.h> <gtest/gtest.h>)
    target_compile_options(rq_headers_test PRIVATE ${RQ_TEST_OPTIONS})
    target_link_libraries(rq_headers_test PRIVATE GTest::gtest rq_command_pb)
  endif()
endif()

function(rq_precompiled target)
  string(JOIN _ headers rq_headers ${ARGN})
  string(TOLOWER ${headers} headers)
  if(headers STREQUAL rq_headers_test)
    target_compile_options(${target} PRIVATE ${RQ_TEST_OPTIONS})
  endif()
  if(RQ_PRECOMPILED)
    target_compile_options(${target} PRIVATE ${RQ_PCH_FLAGS})
    target_include_directories(${target} PRIVATE ${RQ_INCLUDE_DIRS})
    # GCC requires the macros with which the headers were compiled.
    target_compile_definitions(${target} PRIVATE $<TARGET_PROPERTY:${headers},COMPILE_DEFINITIONS>)
    target_precompile_headers(${target} REUSE_FROM ${headers})
  endif()
endfunction()
