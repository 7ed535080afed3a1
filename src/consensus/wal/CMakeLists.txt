component(wal DEPS base io raft TEST_DEPS test_support
  SLOW Log.CutsAndReplaced*)
