component(coordination COLD DEPS base catalog
  SEARCHES)
