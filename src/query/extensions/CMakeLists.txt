component(extensions COLD DEPS base io text sql LIBS dep_minizip)
