component(config DEPS base text)
