component(connect COLD DEPS base config web LIBS dep_re2)
