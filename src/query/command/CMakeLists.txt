component(command DEPS base LIBS rq_command_pb)
messages(rq_command_pb command.proto)
