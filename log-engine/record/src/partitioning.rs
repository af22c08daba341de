//! The mapping of keys to partitions, which is that of Kafka's Java client.

/// Returns the partition that Quorate's producers choose for a key in a topic with `partition_count` partitions. The
/// formula is that of Kafka's Java client: `toPositive(murmur2(key)) % partition_count`. librdkafka uses it only with
/// `partitioner=murmur2_random`.
#[must_use]
pub fn partition_of_key(key: &[u8], partition_count: u32) -> u32 {
    partition_of_hash(hash_of_key(key), partition_count)
}

/// Returns the partition of a key with this [hash](hash_of_key).
#[must_use]
pub fn partition_of_hash(hash: u32, partition_count: u32) -> u32 {
    (hash & 0x7fff_ffff) % partition_count.max(1)
}

/// MurmurHash2, 32 bits, with the seed of Kafka's `Utils.murmur2`.
#[must_use]
pub fn hash_of_key(data: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    const R: u32 = 24;

    // Kafka's lengths are 32 bits; keys are far below.
    let mut hash = SEED ^ data.len() as u32;
    let (words, tail) = data.as_chunks::<4>();
    for word in words {
        let mut k = u32::from_le_bytes(*word).wrapping_mul(M);
        k ^= k >> R;
        hash = hash.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !tail.is_empty() {
        for (index, byte) in tail.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * index);
        }
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_those_of_kafka() {
        // From `UtilsTest.testMurmur2` of Apache Kafka.
        let cases: [(&[u8], i32); 6] = [
            (b"21", -973_932_308),
            (b"foobar", -790_332_482),
            (b"a-little-bit-long-string", -985_981_536),
            (b"a-little-bit-longer-string", -1_486_304_829),
            (b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            (b"abc", 479_470_107),
        ];
        for (key, expected) in cases {
            assert_eq!(hash_of_key(key) as i32, expected, "{key:?}");
        }
    }
}
