component(activity COLD DEPS base io command raft sql auth http replica store transport cluster database transaction
  LIBS rq_activity_pb dep_zlib TEST_DEPS test_support)
messages(rq_activity_pb console.proto rq_cluster_pb)
