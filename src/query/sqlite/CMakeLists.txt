# SQLite with our patches and hooks (README.md). `sqlite_dir` comes from cmake/Dependencies.cmake.
file(GLOB patches CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/patches/*.patch)
set(patched ${CMAKE_CURRENT_BINARY_DIR}/patched_sqlite3.c)
add_custom_command(OUTPUT ${patched}
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/apply_patches.py ${sqlite_dir}/sqlite3.c ${patched}
          ${patches}
  DEPENDS apply_patches.py ${sqlite_dir}/sqlite3.c ${patches}
  COMMENT "Patching SQLite"
  VERBATIM)
set_source_files_properties(engine.c PROPERTIES OBJECT_DEPENDS ${patched})  # it includes the file

add_library(sqlite3 STATIC engine.c)
target_include_directories(sqlite3 SYSTEM PUBLIC ${sqlite_dir} ${CMAKE_CURRENT_SOURCE_DIR})
target_include_directories(sqlite3 PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
# The options of rqlite v10 that statements can notice, and what our snapshots and proofs need (SNAPSHOT, DBPAGE).
target_compile_definitions(sqlite3 PRIVATE
  SQLITE_THREADSAFE=2 SQLITE_ENABLE_COLUMN_METADATA SQLITE_ENABLE_DBSTAT_VTAB SQLITE_ENABLE_FTS3
  SQLITE_ENABLE_FTS3_PARENTHESIS SQLITE_ENABLE_FTS5 SQLITE_ENABLE_RTREE SQLITE_ENABLE_GEOPOLY
  SQLITE_ENABLE_SESSION SQLITE_ENABLE_PREUPDATE_HOOK SQLITE_ENABLE_UPDATE_DELETE_LIMIT
  SQLITE_ENABLE_SNAPSHOT SQLITE_ENABLE_DBPAGE_VTAB SQLITE_OMIT_DEPRECATED SQLITE_OMIT_SHARED_CACHE
  SQLITE_DQS=3 SQLITE_DEFAULT_MEMSTATUS=0 SQLITE_MAX_MMAP_SIZE=0x7fff0000
  HAVE_USLEEP=1 HAVE_PREAD=1 HAVE_PWRITE=1 HAVE_FDATASYNC=1 HAVE_GMTIME_R=1 HAVE_LOCALTIME_R=1)
target_compile_options(sqlite3 PRIVATE -w)
# Mathematical functions are in the Rust library.
target_link_libraries(sqlite3 PUBLIC dep_rust)

if(RQ_TESTS)
  rq_test(NAME unit_sqlite_patches COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/apply_patches_test.py)
  set_tests_properties(unit_sqlite_patches PROPERTIES LABELS unit)
  rq_basic(unit_sqlite_patches)
endif()
