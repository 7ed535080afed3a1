component(undo COLD DEPS base command sql)
