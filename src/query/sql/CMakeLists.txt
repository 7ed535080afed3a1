component(sql DEPS base command LIBS sqlite3 dep_protobuf dep_re2 dep_openssl)

# Distances must have the same bits on every processor, and a search computes one for each row.
set_source_files_properties(vectors.cc PROPERTIES COMPILE_OPTIONS "-O2;-ffp-contract=off" SKIP_PRECOMPILE_HEADERS ON)
