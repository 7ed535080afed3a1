component(cluster DEPS base io net web discovery command sql replica transaction session store transport auth http
  LIBS rq_cluster_pb TEST_DEPS test_support
  SEARCHES SLOW FoundingSim*)
messages(rq_cluster_pb cluster.proto rq_command_pb)
