component(catalog COLD DEPS base LIBS rq_catalog_pb)
messages(rq_catalog_pb catalog.proto rq_cluster_pb)
