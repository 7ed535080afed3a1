cmake_minimum_required(VERSION 3.25)
project(rqlitepp VERSION 10.0.0 LANGUAGES C CXX)
set(RQ_RELEASE 6)  # our own number (docs/upgrading.md#releases); the version above is that of the API

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/cmake)

option(RQ_TESTS "build tests" ON)
option(RQ_FUZZ "build the libFuzzer programs of tests/fuzz (clang)" OFF)
set(RQ_UNIT_TIMEOUT 600 CACHE STRING "seconds for the unit tests of one component")
set(RQ_EXCLUDED_CASES "" CACHE STRING "GoogleTest patterns of unit tests that this build does not run")
set(RQ_SQLITE_DIR "" CACHE PATH "folder with sqlite3.c and sqlite3.h to use instead of the pinned crate's")

find_program(CCACHE ccache)
if(CCACHE)
  # No absolute path is part of a cache key, so clones share objects. Precompiled.cmake has the exception.
  set(relocatable env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1)
  set(CMAKE_C_COMPILER_LAUNCHER ${relocatable} ${CCACHE})
  # In depend mode, a cache miss does not run the preprocessor a second time.
  set(CMAKE_CXX_COMPILER_LAUNCHER ${relocatable} CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros ${CCACHE})
endif()

include(Compiler)
include(Profile)
include(Dependencies)
include(Tests)
include(Component)
include(Precompiled)
include(Unity)
if(RQ_TESTS)
  enable_testing()
endif()

foreach(folder ${RQ_COMPONENT_DIRS} tests/support src/app/rqlited examples/kv tests tests/sim tests/scripts bench)
  if(EXISTS ${CMAKE_SOURCE_DIR}/${folder}/CMakeLists.txt AND (RQ_TESTS OR NOT folder MATCHES "^tests"))
    add_subdirectory(${folder})
  endif()
endforeach()
add_subdirectory(src/app/rqlite)
add_subdirectory(src/app/rqbench)
add_subdirectory(packaging)
