component(undo COLD DEPS base command sql LIBS dep_xxhash)
