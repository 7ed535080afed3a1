component(console COLD DEPS base io text command raft sql auth http replica store transport cluster database transaction
  hosting ops connect activity
  LIBS dep_zlib TEST_DEPS test_support)

# The page: packed, and embedded as it is.
file(GLOB_RECURSE page CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/web/*)
set(embedded ${CMAKE_BINARY_DIR}/generated/console_assets)
add_custom_command(OUTPUT ${embedded}.cc BYPRODUCTS ${embedded}.bin
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/embed.py ${CMAKE_CURRENT_SOURCE_DIR}/web ${embedded}
  DEPENDS ${page} embed.py COMMENT "Packing the console's page" VERBATIM)
target_sources(rq_console PRIVATE ${embedded}.cc)
set_source_files_properties(${embedded}.cc PROPERTIES OBJECT_DEPENDS ${embedded}.bin)
if(RQ_TESTS)
  target_compile_definitions(test_console PRIVATE RQ_CONSOLE_PAGE="${CMAKE_CURRENT_SOURCE_DIR}/web")
endif()
