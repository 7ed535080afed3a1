component(archive COLD DEPS base io text sql backup LIBS dep_rust dep_openssl TEST_DEPS test_support
  SEARCHES SLOW *ObjectStorage* */s3* */gcs* */azure* *_encrypted EncryptedStorageTest.* WatchedStorage.*)

if(RQ_TESTS)
  target_link_libraries(test_archive PRIVATE GTest::gmock)
  target_compile_definitions(test_archive PRIVATE
                             RQ_OBJECT_STORE_SERVER="${CMAKE_SOURCE_DIR}/tests/support/object_store_server.py")
endif()
