component(web COLD DEPS base net tls LIBS dep_boost dep_nghttp2
  SLOW WebClient.Waits* WebClient.IsCanceled*)
