component(access COLD DEPS base text auth LIBS rq_access_pb)
messages(rq_access_pb access.proto rq_cluster_pb)
