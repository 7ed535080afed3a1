component(measure DEPS base)
