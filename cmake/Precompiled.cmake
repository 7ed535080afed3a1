# Headers that most files include, parsed once for each kind of file: it takes a third off a build. They are no licence
# to leave an #include out: the preset asan builds without them.
#
# rq_precompiled(target [TEST] [NODE]): TEST for GoogleTest's programs, NODE for code that uses both store and http.
option(RQ_PRECOMPILED "parse the common headers once" ON)

set(rq_common_headers <algorithm> <array> <atomic> <charconv> <chrono> <condition_variable> <cstdint> <cstring> <deque>
    <functional> <future> <map> <memory> <mutex> <optional> <set> <string> <string_view> <thread> <utility> <vector>
    <cmath> <list> <random> <span> <sstream> <unordered_map> <unordered_set> <variant>
    <tl/expected.hpp>
    <google/protobuf/arena.h> <google/protobuf/arenastring.h> <google/protobuf/extension_set.h>
    <google/protobuf/generated_enum_util.h> <google/protobuf/generated_message_util.h>
    <google/protobuf/io/coded_stream.h> <google/protobuf/message_lite.h> <google/protobuf/metadata_lite.h>
    <google/protobuf/repeated_field.h>)

# ccache needs the first. The others: in precompiled headers GCC 12 forgets what is a system header, and suspects the
# inside of std::string. Builds without them have these warnings.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  set(RQ_PCH_FLAGS -fpch-preprocess -Wno-restrict -Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread)
endif()

function(rq_precompiled_library name)
  file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/generated/${name}.cc CONTENT "")
  add_library(${name} OBJECT ${CMAKE_BINARY_DIR}/generated/${name}.cc)
  target_compile_options(${name} PRIVATE ${RQ_WARNINGS} ${RQ_PCH_FLAGS})
  target_precompile_headers(${name} PRIVATE ${ARGN})
endfunction()

if(RQ_PRECOMPILED)
  rq_precompiled_library(rq_headers ${rq_common_headers})
  rq_precompiled_library(rq_headers_node ${rq_common_headers} <http/api.h> <store/store.h>)
  target_link_libraries(rq_headers_node PRIVATE rq_http rq_store)
  if(RQ_TESTS)
    rq_precompiled_library(rq_headers_test ${rq_common_headers} <gtest/gtest.h>)
    target_link_libraries(rq_headers_test PRIVATE GTest::gtest)
  endif()
endif()

function(rq_precompiled target)
  cmake_parse_arguments(A "TEST;NODE" "" "" ${ARGN})
  if(NOT RQ_PRECOMPILED)
    return()
  endif()
  target_compile_options(${target} PRIVATE $<$<COMPILE_LANGUAGE:CXX>:${RQ_PCH_FLAGS}>)
  if(A_TEST)
    target_precompile_headers(${target} REUSE_FROM rq_headers_test)
  elseif(A_NODE)
    target_precompile_headers(${target} REUSE_FROM rq_headers_node)
  else()
    target_precompile_headers(${target} REUSE_FROM rq_headers)
  endif()
endfunction()
