// Mutex and Lock: std::mutex and std::unique_lock with the annotations of clang's thread-safety analysis.
//
// Clang rejects the use of an RQ_GUARDED_BY member, or a call of an RQ_REQUIRES function, without the mutex. It does so
// in components that are declared with THREAD_SAFETY (cmake/Component.cmake). It does not check constructors and
// destructors, and it takes a lambda for a function of its own. GCC ignores the annotations.
#pragma once

#include <mutex>

#ifdef __clang__
#define RQ_THREAD_SAFETY(attribute) __attribute__((attribute))
#else
#define RQ_THREAD_SAFETY(attribute)
#endif
#define RQ_GUARDED_BY(mutex) RQ_THREAD_SAFETY(guarded_by(mutex))
#define RQ_POINTEE_GUARDED_BY(mutex) RQ_THREAD_SAFETY(pt_guarded_by(mutex))
#define RQ_REQUIRES(mutex) RQ_THREAD_SAFETY(requires_capability(mutex))

namespace rq {

class RQ_THREAD_SAFETY(capability("mutex")) Mutex : std::mutex {
  friend class Lock;
};

class RQ_THREAD_SAFETY(scoped_lockable) Lock {
 public:
  explicit Lock(Mutex& mutex) RQ_THREAD_SAFETY(acquire_capability(mutex)) : lock_(mutex) {}
  ~Lock() RQ_THREAD_SAFETY(release_capability()) = default;
  void unlock() RQ_THREAD_SAFETY(release_capability()) { lock_.unlock(); }

 private:
  std::unique_lock<std::mutex> lock_;
};

}  // namespace rq
