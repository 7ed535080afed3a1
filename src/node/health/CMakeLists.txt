component(health COLD DEPS base LIBS rq_health_pb)
messages(rq_health_pb health.proto rq_cluster_pb)
