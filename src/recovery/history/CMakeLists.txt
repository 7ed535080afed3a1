component(history COLD DEPS base io text command raft sql ledger replica executor store backup archive
  LIBS rq_history_pb dep_zstd dep_re2 TEST_DEPS test_support
  SEARCHES)
messages(rq_history_pb history.proto rq_command_pb)
