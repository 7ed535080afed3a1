component(command DEPS base LIBS rq_command_pb dep_zstd)
messages(rq_command_pb command.proto)
