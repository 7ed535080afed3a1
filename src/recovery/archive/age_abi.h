/* The C ABI of the Rust crate in encryption/: the age file format (age-encryption.org/v1), as streams.
 *
 * One thread at a time uses an object. Pointers handed in are read during the call. No call panics or throws.
 */
#pragma once

#include <cstddef>
#include <cstdint>

extern "C" {

struct rq_age_keys;
struct rq_age_stream;

enum : std::int32_t {
  RQ_AGE_OK = 0,
  RQ_AGE_NO_KEY = 1,  /* none of the keys opens the file */
  RQ_AGE_CORRUPT = 2, /* truncated, extended or changed */
  RQ_AGE_INTERNAL = 3
};

/* Writes a new identity without a NUL, and returns its size. 0: it does not fit, or the system has no random bytes. */
std::size_t rq_age_generate(char* identity, std::size_t capacity);

rq_age_keys* rq_age_keys_new();
/* False: this is not an identity ("AGE-SECRET-KEY-1..."). */
bool rq_age_keys_add(rq_age_keys* keys, const char* identity, std::size_t size);
void rq_age_keys_free(rq_age_keys* keys); /* erases them */

/* The first key encrypts, and all decrypt. The keys must outlive the stream. */
rq_age_stream* rq_age_encrypt(const rq_age_keys* keys);
rq_age_stream* rq_age_decrypt(const rq_age_keys* keys);
/* The output is valid until the next call and lags the input by at most 128 KiB until `last`. Decrypted output is
 * authentic, but known to be complete only if the call with `last` succeeds. After that call or an error, only free. */
std::int32_t rq_age_update(rq_age_stream* stream, const char* input, std::size_t size, bool last, const char** output,
                           std::size_t* output_size);
void rq_age_stream_free(rq_age_stream* stream);
}
