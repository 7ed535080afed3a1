# Everything that is not ours: Debian packages, and the crates that Cargo.lock pins.
find_package(Threads REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(Protobuf REQUIRED)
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
target_link_libraries(dep_protobuf INTERFACE Threads::Threads)

add_library(dep_openssl INTERFACE)
find_library(RQ_SSL_ARCHIVE libssl.a REQUIRED)
find_library(RQ_CRYPTO_ARCHIVE libcrypto.a REQUIRED)
target_link_libraries(dep_openssl INTERFACE ${RQ_SSL_ARCHIVE} ${RQ_CRYPTO_ARCHIVE} Threads::Threads dl)

add_library(dep_boost INTERFACE)
target_compile_definitions(dep_boost INTERFACE
  BOOST_ASIO_SEPARATE_COMPILATION BOOST_BEAST_SEPARATE_COMPILATION BOOST_ASIO_NO_DEPRECATED
  BOOST_BEAST_USE_STD_STRING_VIEW BOOST_DISABLE_PRAGMA_MESSAGE)
target_link_libraries(dep_boost INTERFACE Threads::Threads)

# --- crates: brought into the build folder once per Cargo.lock, shared by all presets
find_program(CARGO cargo REQUIRED)
set(RQ_CRATES ${CMAKE_SOURCE_DIR}/build/crates)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/Cargo.lock)
file(SHA256 ${CMAKE_SOURCE_DIR}/Cargo.lock RQ_CARGO_LOCK_HASH)
set(stamp ${RQ_CRATES}/${RQ_CARGO_LOCK_HASH}.stamp)
file(LOCK ${RQ_CRATES}.lock GUARD FILE)
if(NOT EXISTS ${stamp})
  message(STATUS "bringing the pinned crates into ${RQ_CRATES}")
  file(MAKE_DIRECTORY ${RQ_CRATES})
  execute_process(
    COMMAND ${CARGO} vendor --locked --versioned-dirs --manifest-path ${CMAKE_SOURCE_DIR}/Cargo.toml
            ${RQ_CRATES}/vendor
    OUTPUT_FILE ${RQ_CRATES}/config.toml ERROR_VARIABLE error RESULT_VARIABLE failed)
  if(failed)
    message(FATAL_ERROR "cargo vendor failed: ${error}")
  endif()
  file(WRITE ${stamp} "")
endif()
file(LOCK ${RQ_CRATES}.lock RELEASE)

# --- our Rust (Cargo.toml lists its crates), built offline from those into one static library. Named here, before all
# that is compiled: it takes longest.
set(RQ_RUST_TARGET ${CMAKE_SOURCE_DIR}/build/rust)     # one for all presets: its flags are Cargo.toml's
set(RQ_RUST_ARCHIVE ${RQ_RUST_TARGET}/release/librq_rust.a)
file(GLOB rust_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/*/*/src/*.rs ${CMAKE_SOURCE_DIR}/src/*/*/Cargo.toml)
set(RQ_CARGO ${CMAKE_COMMAND} -E env CARGO_TARGET_DIR=${RQ_RUST_TARGET} ${CARGO})
set(RQ_CARGO_FLAGS --quiet --locked --offline --manifest-path ${CMAKE_SOURCE_DIR}/Cargo.toml
    --config "source.crates-io.replace-with=\"rq-vendored\""
    --config "source.rq-vendored.directory=\"${RQ_CRATES}/vendor\"")
add_custom_command(
  OUTPUT ${RQ_RUST_ARCHIVE}
  COMMAND ${RQ_CARGO} build --release ${RQ_CARGO_FLAGS} --package rq_rust
  COMMAND ${CMAKE_COMMAND} -E touch ${RQ_RUST_ARCHIVE}   # cargo leaves it alone when nothing in it changed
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
  file(GLOB sqlite_dir ${RQ_CRATES}/vendor/libsqlite3-sys-*/sqlite3)
endif()
if(NOT EXISTS ${sqlite_dir}/sqlite3.c)
  message(FATAL_ERROR "no sqlite3.c in '${sqlite_dir}'")
endif()
