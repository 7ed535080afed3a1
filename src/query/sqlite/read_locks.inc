/* Locks of readers.
**
** All connections of a process share one descriptor for the index of a WAL, and SQLite counts in memory who of them has
** which lock. The kernel's locks tell other processes alone. Of those on places where readers stand these remember what
** the kernel has: 0 nothing, F_RDLCK or F_WRLCK and 1 more. SQLite calls for one descriptor hold its mutex. */
enum { READERS_AT = UNIX_SHM_BASE + WAL_READ_LOCK(0), KEPT_DESCRIPTORS = 1024 };
static unsigned char kept[KEPT_DESCRIPTORS][WAL_NREADER];
static int (*system_fcntl)(int, int, ...);
static int (*system_close)(int);

static int fcntl_keeping(int descriptor, int command, ...) {
  va_list arguments;
  va_start(arguments, command);
  void* const argument = va_arg(arguments, void*);
  va_end(arguments);
  struct flock* const lock = argument;
  const int ours = command == F_SETLK && descriptor < KEPT_DESCRIPTORS && lock->l_whence == SEEK_SET &&
                   lock->l_start >= READERS_AT && lock->l_start + lock->l_len <= READERS_AT + WAL_NREADER;
  if (!ours) return system_fcntl(descriptor, command, argument);
  unsigned char* const held = kept[descriptor] + (lock->l_start - READERS_AT);
  const int shared = F_RDLCK + 1, wanted = lock->l_type == F_WRLCK ? F_WRLCK + 1 : shared;
  int there = 1;
  for (int i = 0; i < lock->l_len; ++i) there &= held[i] == wanted;
  if (there) return 0;
  struct flock now = *lock;
  if (now.l_type == F_UNLCK) now.l_type = F_RDLCK;
  const int result = system_fcntl(descriptor, command, &now);
  if (result != -1) memset(held, wanted, (size_t)lock->l_len);
  return result;
}

static int close_forgetting(int descriptor) {
  if (descriptor >= 0 && descriptor < KEPT_DESCRIPTORS) memset(kept[descriptor], 0, WAL_NREADER);
  return system_close(descriptor);
}

void rq_keep_read_locks(void) {
  sqlite3_vfs* const vfs = sqlite3_vfs_find("unix");
  if (system_fcntl || !vfs) return;
  system_close = (int (*)(int))vfs->xGetSystemCall(vfs, "close");
  system_fcntl = (int (*)(int, int, ...))vfs->xGetSystemCall(vfs, "fcntl");
  vfs->xSetSystemCall(vfs, "close", (sqlite3_syscall_ptr)close_forgetting);
  vfs->xSetSystemCall(vfs, "fcntl", (sqlite3_syscall_ptr)fcntl_keeping);
}
