component(http THREAD_SAFETY DEPS base command sql routing session auth net tls LIBS dep_boost dep_protobuf
  SLOW *.DisconnectsClientsThatStall* Queue.AShutdown*)

# Every request runs these. In a unity unit, GCC inlines less into them.
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  set_source_files_properties(answer_writer.cc api.cc api_sql.cc connection.cc request_parser.cc request_reader.cc
    PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
endif()
