file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)   # a part may have a folder here
include(Licenses)
rq_write_licenses(third_party ${CMAKE_BINARY_DIR}/generated)
add_library(rqlited_parts OBJECT ${sources} ${CMAKE_BINARY_DIR}/generated/licenses.cc)
target_compile_options(rqlited_parts PRIVATE ${RQ_WARNINGS} ${RQ_COLD_OPTIONS})
target_compile_definitions(rqlited_parts PRIVATE RQ_COMPILER="${RQ_COMPILER}")
target_link_libraries(rqlited_parts
  PUBLIC rq_activity rq_archive rq_catalog rq_changes rq_config rq_connect rq_console rq_database rq_extensions rq_health rq_history rq_hosting rq_hrana rq_http rq_import rq_ops rq_relay rq_restore rq_services rq_setup rq_store rq_transport rq_undo rq_upgrade rq_web)
rq_precompiled(rqlited_parts NODE)
set_source_files_properties(new_delete.cc PROPERTIES COMPILE_OPTIONS -O2 SKIP_PRECOMPILE_HEADERS ON)  # it is not cold
set_source_files_properties(${CMAKE_BINARY_DIR}/generated/licenses.cc PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings)
set_source_files_properties(version.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)  # every commit changes it
rq_unity(rqlited_parts)
add_executable(rqlited)
target_link_libraries(rqlited PRIVATE rqlited_parts)
target_link_options(rqlited PRIVATE -Wl,--gc-sections)         # crates bring much that nobody calls
set_target_properties(rqlited PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin LINKER_LANGUAGE CXX)
if(CMAKE_BUILD_TYPE STREQUAL "Release")
  target_link_options(rqlited PRIVATE -Wl,--strip-debug)       # symbols stay: profiles and stack dumps name functions
  # The linker keeps the first copy of an inline function, which must not be one that is optimized for size.
  set(hot base net sql command command_pb session replica executor transaction store auth http database services)
  list(TRANSFORM hot REPLACE ".+" "$<TARGET_FILE:rq_\\0>")
  target_link_options(rqlited PRIVATE -Wl,--whole-archive ${hot} -Wl,--no-whole-archive)
endif()

# Looked up at each build: the commit changes more often than anything that makes CMake run again.
add_custom_target(build_info
  COMMAND ${CMAKE_COMMAND} -DSOURCE=${CMAKE_SOURCE_DIR} -DOUT=${CMAKE_BINARY_DIR}/generated/build_info.inc
    -DRELEASE=${RQ_RELEASE} -P ${CMAKE_SOURCE_DIR}/cmake/BuildInfo.cmake
  BYPRODUCTS ${CMAKE_BINARY_DIR}/generated/build_info.inc COMMENT "Looking up which commit this is" VERBATIM)
add_dependencies(rqlited_parts build_info)

# The same server, but its engine has another fingerprint and writes other bytes: what a later version of SQLite would
# be to its peers. For tests of upgrades; that one file of the executor takes the place of the library's.
option(RQ_SECOND_ENGINE "build rqlited_next, whose engine has another fingerprint" OFF)
if(RQ_SECOND_ENGINE)
  add_executable(rqlited_next ${CMAKE_SOURCE_DIR}/src/state/executor/fingerprint.cc
    ${CMAKE_SOURCE_DIR}/tests/cluster/next_engine.cc)
  target_compile_options(rqlited_next PRIVATE ${RQ_WARNINGS})
  target_compile_definitions(rqlited_next PRIVATE RQ_ENGINE_TAG="next")
  target_link_libraries(rqlited_next PRIVATE rqlited_parts)
  target_link_options(rqlited_next PRIVATE -Wl,--wrap=sqlite3_open_v2)
  set_target_properties(rqlited_next PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
endif()
