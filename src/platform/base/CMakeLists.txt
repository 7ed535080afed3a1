component(base DEPS LIBS dep_xxhash Threads::Threads
  SLOW Mailbox.Substitutes* Loop.TheThreadsOfABurstExit)
