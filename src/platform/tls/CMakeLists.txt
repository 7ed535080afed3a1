component(tls DEPS base LIBS dep_openssl)
