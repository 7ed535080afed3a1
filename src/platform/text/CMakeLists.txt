# encoding_rs, by its own C binding. It stands in the archive of the Rust crates: a program can link only one such
# archive.
file(GLOB encoding_include ${RQ_CRATES}/encoding_c-*/include)
add_library(dep_encoding INTERFACE)
target_include_directories(dep_encoding SYSTEM INTERFACE ${encoding_include})
target_link_libraries(dep_encoding INTERFACE dep_rust)
component(text DEPS base LIBS dep_zlib dep_encoding dep_re2)
