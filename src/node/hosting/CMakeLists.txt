component(hosting THREAD_SAFETY DEPS base io config sql replica transport executor transaction store auth http hrana
  cluster database routing access catalog coordination health relay)
