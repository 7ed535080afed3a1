component(session DEPS base command sql routing LIBS rq_session_pb dep_xxhash TEST_DEPS executor)
messages(rq_session_pb token.proto)
