component(relay DEPS base command http routing session hrana transport cluster LIBS rq_relay_pb)
messages(rq_relay_pb relay.proto rq_cluster_pb)
