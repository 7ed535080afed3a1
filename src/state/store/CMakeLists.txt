component(store DEPS base io command raft wal sql journal replica ledger executor transaction
  LIBS dep_protobuf dep_xxhash TEST_DEPS test_support
  SLOW TransactionsTest.* *OverlappingReadersTest.*)
