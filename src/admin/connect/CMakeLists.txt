component(connect COLD DEPS base web)
