component(hosting DEPS base io config sql replica transport executor transaction store auth http hrana cluster database
  routing catalog coordination health relay)
