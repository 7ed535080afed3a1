component(config COLD DEPS base text)
