component(auth DEPS base text LIBS dep_openssl dep_crypt)
