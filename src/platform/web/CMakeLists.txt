component(web DEPS base net tls LIBS dep_boost dep_nghttp2)
