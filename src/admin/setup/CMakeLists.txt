component(setup COLD DEPS base text io tls config auth LIBS dep_crypt)
