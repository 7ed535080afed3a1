component(transport DEPS base raft net tls LIBS rq_wire_pb dep_boost TEST_DEPS)
messages(rq_wire_pb wire.proto)
