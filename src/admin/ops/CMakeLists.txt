component(ops COLD DEPS base health io net tls web auth command config raft replica store transport http cluster database
  catalog hosting
  LIBS rq_otlp_pb dep_openssl dl
  SLOW CpuSampler.*)
messages(rq_otlp_pb otlp.proto)
