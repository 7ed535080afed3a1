add_executable(kv kv.cc)
target_compile_options(kv PRIVATE ${RQ_WARNINGS})
target_link_libraries(kv PRIVATE rq_replica rq_transport)
set_target_properties(kv PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
