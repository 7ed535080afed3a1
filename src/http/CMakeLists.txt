component(http DEPS base command session auth net tls LIBS dep_boost dep_protobuf)
