//! Cuts a stream of chunks into the parts of a multipart upload. All parts but the last have exactly the same size
//! (Cloudflare R2 requires it), and no part is empty unless the whole stream is (Azure rejects empty blocks).
use crate::fail::Fail;
use bytes::Bytes;
use object_store::PutPayload;

const PART_BYTES_MIN: u64 = 8 << 20;
const PARTS_MAX: u64 = 9000; // S3 accepts 10000

/// The part size for an object of at most about `size_max` bytes.
pub fn part_bytes(size_max: u64) -> usize {
    (size_max / PARTS_MAX).next_multiple_of(1 << 20).max(PART_BYTES_MIN) as usize
}

pub struct Parts<F> {
    source: F,
    size: usize,
    rest: Bytes,
}

impl<F: FnMut() -> Result<Bytes, Fail>> Parts<F> {
    /// `source` returns an empty chunk at the end of the stream.
    pub fn new(source: F, size: usize) -> Self {
        Parts { source, size, rest: Bytes::new() }
    }

    /// The next part, and whether it is the last. Reads one chunk ahead to know that.
    pub fn read(&mut self) -> Result<(PutPayload, bool), Fail> {
        let mut chunks = Vec::new();
        let mut missing = self.size;
        loop {
            if self.rest.is_empty() {
                self.rest = (self.source)()?;
            }
            if self.rest.is_empty() || missing == 0 {
                return Ok((chunks.into_iter().collect(), self.rest.is_empty()));
            }
            let chunk = self.rest.split_to(missing.min(self.rest.len()));
            missing -= chunk.len();
            chunks.push(chunk);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_as_large_as_the_size_needs() {
        assert_eq!(part_bytes(0), 8 << 20);
        assert_eq!(part_bytes(9000 * (8 << 20)), 8 << 20);
        let terabyte = 1u64 << 40;
        assert!(terabyte.div_ceil(part_bytes(terabyte) as u64) <= 10_000);
        assert_eq!(part_bytes(terabyte) % (1 << 20), 0);
    }

    #[test]
    fn parts_are_equal_and_not_empty_for_all_stream_and_chunk_sizes() {
        for total in 1..40u8 {
            let content: Vec<u8> = (0..total).collect();
            for chunk_size in 1..20 {
                let mut chunks = content.chunks(chunk_size);
                let mut parts = Parts::new(|| Ok(Bytes::copy_from_slice(chunks.next().unwrap_or_default())), 8);
                let mut found = Vec::new();
                loop {
                    let (part, last) = parts.read().unwrap();
                    found.push(Bytes::from(part).to_vec());
                    if last {
                        break;
                    }
                }
                assert_eq!(found, content.chunks(8).collect::<Vec<_>>(), "{total} bytes in chunks of {chunk_size}");
            }
        }
    }
}
