# Stories of the cluster logic as text: commands in, what happened out. `transcript --rewrite FILE...` writes what happens now.
add_executable(transcript transcript.cc stage.cc)
target_compile_options(transcript PRIVATE ${RQ_WARNINGS})
target_include_directories(transcript PRIVATE ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(transcript PRIVATE rq_replica rq_test_support)
set_target_properties(transcript PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
file(GLOB scripts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/cluster/*.txt)
rq_test(NAME unit_transcripts COMMAND transcript ${scripts})
set_tests_properties(unit_transcripts PROPERTIES LABELS unit TIMEOUT 60)
