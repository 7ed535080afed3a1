component(import COLD DEPS base io command raft wal sql ledger replica executor store
  LIBS rq_import_pb sqlite3 dep_protobuf dep_zlib TEST_DEPS test_support
  SLOW Placement.SurvivesDeath* Damage.RaftLog*)
messages(rq_import_pb reference.proto)
if(TARGET test_import)
  target_compile_definitions(test_import PRIVATE RQ_IMPORT_FIXTURES="${CMAKE_SOURCE_DIR}/tests/import")
endif()
