component(cluster DEPS base io net web discovery command journal sql replica transaction session store transport auth backup http
  LIBS rq_cluster_pb dep_zstd dep_xxhash TEST_DEPS test_support)
messages(rq_cluster_pb cluster.proto rq_command_pb)
