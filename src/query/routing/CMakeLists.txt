component(routing DEPS base command)
