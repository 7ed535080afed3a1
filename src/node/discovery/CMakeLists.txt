component(discovery COLD DEPS base net tls web LIBS rq_discovery_pb
  SLOW Dns.OneSilentTarget*)
messages(rq_discovery_pb etcd.proto)
