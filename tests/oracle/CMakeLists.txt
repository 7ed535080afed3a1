# The judge: the SQLite version of the server with the same features, but without cmake/sqlite/engine.c.
add_library(plain_sqlite MODULE ${sqlite_dir}/sqlite3.c)
target_compile_definitions(plain_sqlite PRIVATE $<TARGET_PROPERTY:sqlite3,COMPILE_DEFINITIONS>)
target_compile_options(plain_sqlite PRIVATE -w -O0 -g0)  # compiles in seconds
set_target_properties(plain_sqlite PROPERTIES PREFIX "" C_VISIBILITY_PRESET default)
