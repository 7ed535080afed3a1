/* The C ABI between objects.cc and the Rust crate in objects/: files in an object store. Flat structs only;
 * objects/src/abi.rs mirrors them.
 *
 * A handle does one call at a time; cancel() may come from any thread, at any time before close(). Calls block their
 * caller, and run its callbacks on its thread; the network is served by one thread that the first open() makes and that
 * lives as long as the process. Pointers handed in are read during the call. Pointers handed to a callback live until
 * it returns. No call panics or throws; callbacks must not throw.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct rq_objects rq_objects;

typedef struct {
  const uint8_t* data;
  size_t size;
} rq_text; /* UTF-8, but for the contents of objects */
typedef struct {
  rq_text key, value;
} rq_pair;

enum {
  RQ_OBJECTS_OK = 0,
  RQ_OBJECTS_NOT_FOUND = 1,   /* the object; of a head also its bucket, which the response does not tell apart */
  RQ_OBJECTS_CANCELED = 2,    /* by cancel() */
  RQ_OBJECTS_TIMEOUT = 3,     /* the call's own limit, or the option stall_timeout_ms */
  RQ_OBJECTS_CALLBACK = 4,    /* a callback refused to go on */
  RQ_OBJECTS_FAILED = 5,      /* the store refused or can't be reached; rq_objects_error() says why */
  RQ_OBJECTS_BAD_OPTIONS = 6, /* of open(); so does an object's name that no store takes */
  RQ_OBJECTS_DENIED = 7,      /* HTTP 403 */
  RQ_OBJECTS_EXISTS = 8,      /* of create() */
  RQ_OBJECTS_UNSUPPORTED = 9  /* of create(): the store rejects the condition */
};

typedef struct {
  rq_text name;
  uint64_t size;
  int64_t modified_ms; /* since 1970 */
  const rq_pair* metadata;
  size_t metadata_size; /* list() gives none */
} rq_object;

/* A piece of what is to be stored, valid until the next call. Size 0: the end. Returns 0, or anything else to give up.
 */
typedef int32_t (*rq_source)(void* context, rq_text* piece);
/* Called immediately before a request that makes the object visible. May make other calls on the handle.
 * Returns 0, or anything else to abort the upload. */
typedef int32_t (*rq_check)(void* context);
/* An object, and then its content in pieces. Returns 0, or anything else to give up. */
typedef int32_t (*rq_found)(void* context, const rq_object* object);
typedef int32_t (*rq_sink)(void* context, rq_text piece);

/* Options: archive/objects/src/options.rs. Always gives a handle, for rq_objects_error() and rq_objects_close(). Asks
 * nobody. */
int32_t rq_objects_open(const rq_pair* options, size_t options_size, rq_objects** out);
void rq_objects_close(rq_objects*);
void rq_objects_cancel(rq_objects*); /* what runs ends soon, what comes later at once */
rq_text rq_objects_error(const rq_objects*); /* of the last call, until the next one */

/* The object appears whole or not at all. Memory: three parts; a part is 8 MiB, or 1/9000 of size_max. What was sent
 * of an object that failed is removed if the store can be reached. */
int32_t rq_objects_put(rq_objects*, rq_text name, const rq_pair* metadata, size_t metadata_size, uint64_t size_max,
                       rq_source source, rq_check before_commit, void* context);
/* One request that succeeds only if there is no such object. After a lost response it is retried, and then reports
 * RQ_OBJECTS_EXISTS. A store that ignores the condition overwrites the object. */
int32_t rq_objects_create(rq_objects*, rq_text name, rq_text content);
/* timeout_ms 0: none. sink null: only the head. */
int32_t rq_objects_get(rq_objects*, rq_text name, uint64_t timeout_ms, rq_found found, rq_sink sink, void* context);
/* Those whose names begin with `prefix` and have no '/' behind it, in no order. */
int32_t rq_objects_list(rq_objects*, rq_text prefix, uint64_t timeout_ms, rq_found found, void* context);
/* With its metadata. If the store refuses to copy, the object is downloaded and uploaded. */
int32_t rq_objects_copy(rq_objects*, rq_text from, rq_text to, rq_check before_commit, void* context);
int32_t rq_objects_delete(rq_objects*, rq_text name); /* fine if there is none */

#ifdef __cplusplus
}
#endif
