component(hosting DEPS base io config sql replica transport executor transaction store auth http hrana cluster database
  catalog coordination health relay)
