# Everything that is not ours: Debian packages, and the crates that Cargo.lock pins.
find_package(Threads REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(Protobuf REQUIRED)
# The tests import modules from the virtual environment that ./dev makes.
find_program(Python3_EXECUTABLE python3 HINTS ${CMAKE_SOURCE_DIR}/build/python/bin REQUIRED)
if(RQ_TESTS)
  find_package(GTest REQUIRED)
endif()

# A library that is linked statically and whose headers are not checked for our warnings.
function(rq_static_library target header archive)
  find_path(${target}_INCLUDE ${header} REQUIRED)
  find_library(${target}_ARCHIVE ${archive} REQUIRED)
  add_library(${target} INTERFACE)
  target_include_directories(${target} SYSTEM INTERFACE ${${target}_INCLUDE})
  target_link_libraries(${target} INTERFACE ${${target}_ARCHIVE})
endfunction()
rq_static_library(dep_protobuf google/protobuf/message_lite.h libprotobuf-lite.a)
rq_static_library(dep_zlib zlib.h libz.a)
rq_static_library(dep_zstd zstd.h libzstd.a)
rq_static_library(dep_minizip minizip/unzip.h libminizip.a)
target_link_libraries(dep_minizip INTERFACE dep_zlib)
rq_static_library(dep_nghttp2 nghttp2/nghttp2.h libnghttp2.a)
rq_static_library(dep_cares ares.h libcares.a)
rq_static_library(dep_xxhash xxhash.h libxxhash.a)
rq_static_library(dep_crypt crypt.h libcrypt.a)
rq_static_library(dep_re2 re2/re2.h libre2.a)
file(STRINGS ${dep_re2_INCLUDE}/re2/re2.h uses_abseil REGEX "#include .absl/")
if(uses_abseil)  # since Debian 13
  cmake_path(GET dep_re2_ARCHIVE PARENT_PATH directory)
  file(GLOB abseil_archives ${directory}/libabsl_*.a)
  list(JOIN abseil_archives , abseil)
  target_link_libraries(dep_re2 INTERFACE $<LINK_GROUP:RESCAN,${abseil}>)
endif()
target_link_libraries(dep_protobuf INTERFACE Threads::Threads)

add_library(dep_openssl INTERFACE)
find_library(RQ_SSL_ARCHIVE libssl.a REQUIRED)
find_library(RQ_CRYPTO_ARCHIVE libcrypto.a REQUIRED)
# Debian 13's can compress certificates.
target_link_libraries(dep_openssl INTERFACE ${RQ_SSL_ARCHIVE} ${RQ_CRYPTO_ARCHIVE} ${dep_zlib_ARCHIVE} ${dep_zstd_ARCHIVE}
  Threads::Threads dl)

add_library(dep_boost INTERFACE)
target_compile_definitions(dep_boost INTERFACE
  BOOST_ASIO_SEPARATE_COMPILATION BOOST_BEAST_SEPARATE_COMPILATION BOOST_ASIO_NO_DEPRECATED
  BOOST_BEAST_USE_STD_STRING_VIEW BOOST_DISABLE_PRAGMA_MESSAGE)
target_link_libraries(dep_boost INTERFACE Threads::Threads)

# Debian 12's RapidJSON has an unused operator that assigns to a constant, which compilers reject. A copy deletes it.
find_path(RQ_RAPIDJSON rapidjson/document.h REQUIRED)
file(COPY ${RQ_RAPIDJSON}/rapidjson DESTINATION ${CMAKE_BINARY_DIR}/generated PATTERN document.h EXCLUDE)
file(READ ${RQ_RAPIDJSON}/rapidjson/document.h document)
string(REPLACE "{ s = rhs.s; length = rhs.length; }" "= delete;" document "${document}")
file(CONFIGURE OUTPUT generated/rapidjson/document.h CONTENT "@document@" @ONLY)
include_directories(SYSTEM $<$<COMPILE_LANGUAGE:CXX>:${CMAKE_BINARY_DIR}/generated>)

# --- crates: downloaded and compiled in the user's cache, for all presets and clones
set(RQ_CARGO ${CMAKE_SOURCE_DIR}/tools/cargo ${CMAKE_SOURCE_DIR})
execute_process(COMMAND ${RQ_CARGO} vendor OUTPUT_VARIABLE RQ_CRATES OUTPUT_STRIP_TRAILING_WHITESPACE
                COMMAND_ERROR_IS_FATAL ANY)
# With the directory, so that CMake runs again after the cache was deleted.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/Cargo.lock ${RQ_CRATES})

# --- our Rust (Cargo.toml lists its crates), built offline from those into one static library. Named here, before all
# that is compiled: it takes longest.
set(RQ_RUST_ARCHIVE ${CMAKE_BINARY_DIR}/librq_rust.a)
file(GLOB rust_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/*/*/*/src/*.rs ${CMAKE_SOURCE_DIR}/src/*/*/*/Cargo.toml)
add_custom_command(
  OUTPUT ${RQ_RUST_ARCHIVE}
  COMMAND ${RQ_CARGO} library ${RQ_RUST_ARCHIVE} ${RQ_RUST_TARGET}
  DEPENDS ${rust_sources} ${CMAKE_SOURCE_DIR}/Cargo.toml ${CMAKE_SOURCE_DIR}/Cargo.lock
  COMMENT "Building the Rust crates (cargo)"
  VERBATIM)
add_custom_target(rust_archive DEPENDS ${RQ_RUST_ARCHIVE})
# Linked as a file: only programs wait for cargo, not what is compiled before.
add_library(dep_rust INTERFACE)
target_link_libraries(dep_rust INTERFACE ${RQ_RUST_ARCHIVE} Threads::Threads dl m)

# --- SQLite: the amalgamation of the pinned crate
if(RQ_SQLITE_DIR)
  set(sqlite_dir ${RQ_SQLITE_DIR})
else()
  file(GLOB sqlite_dir ${RQ_CRATES}/libsqlite3-sys-*/sqlite3)
endif()
if(NOT EXISTS ${sqlite_dir}/sqlite3.c)
  message(FATAL_ERROR "no sqlite3.c in '${sqlite_dir}'")
endif()
