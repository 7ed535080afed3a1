component(session DEPS base command sql LIBS dep_protobuf)
