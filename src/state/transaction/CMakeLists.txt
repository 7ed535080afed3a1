component(transaction THREAD_SAFETY DEPS base command sql replica ledger executor LIBS dep_protobuf
  TEST_DEPS test_support)
