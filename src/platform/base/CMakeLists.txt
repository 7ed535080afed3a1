component(base DEPS LIBS dep_xxhash Threads::Threads)
