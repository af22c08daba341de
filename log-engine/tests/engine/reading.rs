//! Reads from memory and from disk, at the border between them and at the end of the written entries.

use quorate_log_engine::ReadStart;

use crate::support::{Fixture, Model, batch, command, engine, image, kafka_batch};

/// The approximate memory of a cached frame besides its payload, in bytes.
const FRAME_OVERHEAD: usize = 150;

/// Forty entries of all kinds on stable storage, only a few of them in memory.
fn evicted(cache_bytes: usize) -> (Fixture, Model) {
    let mut fixture = Fixture::closed(1_500);
    let mut model = Model::default();
    fixture.engine = engine(cache_bytes);
    fixture.open().unwrap();
    for index in 0..40 {
        let offset = model.end_offset();
        let frame = match index % 5 {
            1 => command(1, index, offset, "a command"),
            3 => batch(1, index, offset, 1, false),
            4 => kafka_batch(1, index, offset),
            _ => batch(1, index, offset, 1 + index % 3, true),
        };
        model.append(std::slice::from_ref(&frame));
        fixture.append(vec![frame]).unwrap();
        if index % 7 == 0 {
            fixture.vote(1, index).unwrap();
        }
    }
    (fixture, model)
}

#[test]
fn every_offset_finds_its_batch_below_every_end() {
    for cache_bytes in [0, 1_000, 3_000, 1 << 20] {
        let (fixture, model) = evicted(cache_bytes);
        for offset in 0..model.end_offset() {
            let holder = model.frames().iter().find(|frame| frame.next_offset > offset).unwrap();
            for end in 0..=40 {
                let (frames, _) = fixture.read(ReadStart::Offset(offset), end, 500).unwrap();
                let found = frames.first().map(image);
                assert_eq!(found.as_ref(), Some(holder).filter(|holder| holder.index < end), "{offset} below {end}");
                assert!(frames.iter().all(|frame| frame.index < end), "nothing at or behind the end");
            }
        }
        assert!(fixture.read(ReadStart::Offset(model.end_offset()), 40, 500).unwrap().0.is_empty());
    }
}

#[test]
fn every_index_is_read_as_it_was_appended() {
    for cache_bytes in [0, 400, 1 << 20] {
        let (mut fixture, model) = evicted(cache_bytes);
        for _ in 0..2 {
            assert_eq!(fixture.read_all().unwrap(), model.frames());
            for index in 0..40 {
                let (frames, _) = fixture.read(ReadStart::Index(index), index + 1, 1 << 20).unwrap();
                assert_eq!(frames.iter().map(image).collect::<Vec<_>>(), model.frames()[index as usize..][..1]);
                assert_eq!(fixture.log().term_of(index), Some(1));
            }
            assert!(fixture.read(ReadStart::Index(40), 50, 1).unwrap().0.is_empty());
            assert_eq!(fixture.log().term_of(40), None);
            fixture.open().unwrap();
        }
    }
}

#[test]
fn only_followers_and_the_scrubber_evict_from_the_page_cache() {
    for (leader, evicted) in [(7, 0..1), (8, 2_000_000..3_100_000)] {
        let mut fixture = Fixture::closed(64 << 20);
        fixture.engine = engine(0);
        fixture.open().unwrap();
        fixture.vote(1, leader).unwrap();
        (0..30).for_each(|index| fixture.append(vec![command(1, index, 0, &"x".repeat(100_000))]).unwrap());
        fixture.barrier();
        assert_eq!(fixture.read_all().unwrap().len(), 30);
        let given_up = || fixture.disk.bytes_given_up(&fixture.newest_segment());
        assert!(evicted.contains(&given_up()), "{} bytes of 3 MB", given_up());
        let before = given_up();
        let scrubbed = fixture.log().scrub().bytes;
        assert_eq!(given_up() - before, 2 * scrubbed, "before and after it reads");
    }
}

#[test]
fn frames_read_back_do_not_hold_on_to_more_than_twice_their_size() {
    let mut fixture = Fixture::closed(64 << 20);
    let mut model = Model::default();
    fixture.engine = engine(0);
    fixture.open().unwrap();
    let large = "x".repeat(100_000);
    for index in 0..40 {
        let frame = command(1, index, model.end_offset(), if index % 4 == 0 { "small" } else { &large });
        model.append(std::slice::from_ref(&frame));
        fixture.append(vec![frame]).unwrap();
    }
    let read = |bytes_max| fixture.read(ReadStart::Index(0), 40, bytes_max).unwrap().0;
    let few = read(1);
    let many = read(2 << 20);
    assert!(few.len() == 1 && few[0].payload.is_unique(), "memory of its own");
    assert!(many.len() > 20 && !many[1].payload.is_unique(), "many share what was read at once, and are not copied");
    assert_eq!(many.iter().map(image).collect::<Vec<_>>(), model.frames()[..many.len()]);
}

#[test]
fn a_cold_read_does_not_mind_what_is_not_written_yet() {
    let (fixture, mut model) = evicted(0);
    fixture.disk.close_writes();
    let frames: Vec<_> = (40..60).map(|index| command(2, index, model.end_offset(), "not written yet")).collect();
    model.append(&frames);
    let done = fixture.append_later(frames);
    fixture.disk.wait_for_write();
    assert_eq!(fixture.read_all().unwrap(), model.frames());
    fixture.disk.open_gates();
    done.recv().unwrap().unwrap();
}

#[test]
fn a_truncation_behind_an_evicted_entry_does_not_mind_what_is_not_written_yet() {
    for last in 0..45 {
        let (mut fixture, mut model) = evicted(0);
        fixture.disk.close_writes();
        let frames: Vec<_> = (40..46).map(|index| command(2, index, model.end_offset(), "not written yet")).collect();
        model.append(&frames);
        fixture.append_later(frames);
        fixture.disk.wait_for_write();
        fixture.log().truncate_after(Some(last)).unwrap();
        model.truncate(last as usize + 1);
        assert_eq!(fixture.log().end_offset(), model.end_offset());
        fixture.disk.open_gates();
        fixture.vote(model.vote(), 1).unwrap();
        model.acknowledge();
        assert_eq!(fixture.read_all().unwrap(), model.frames());
        fixture.open().unwrap();
        model.check_opened(&fixture, &format!("truncated after {last}"));
    }
}

#[test]
fn the_tail_cache_is_bounded_but_for_what_is_not_on_stable_storage() {
    let (fixture, model) = evicted(4_000);
    let hot = |index: &u64| fixture.read(ReadStart::Index(*index), index + 1, 1).unwrap().1;
    let held: Vec<u64> = (0..40).filter(hot).collect();
    let bytes: usize = held.iter().map(|index| model.frames()[*index as usize].payload.len() + FRAME_OVERHEAD).sum();
    assert!((3_000..=4_300).contains(&bytes), "{bytes} bytes are held");
    assert_eq!(held, (40 - held.len() as u64..40).collect::<Vec<_>>(), "the newest are held");

    fixture.disk.close_syncs();
    let frames = (40..140).map(|index| command(1, index, model.end_offset(), &"x".repeat(100))).collect();
    let done = fixture.append_later(frames);
    assert!((40..140).all(|index| hot(&index)), "what is not on stable storage is never evicted");
    fixture.disk.open_gates();
    done.recv().unwrap().unwrap();
    let held = (0..140).filter(hot).count();
    assert!((3_000..=4_300).contains(&(held * (100 + FRAME_OVERHEAD))), "{held} frames are held");
}

#[test]
fn a_busy_log_gets_the_whole_tail_cache_and_idle_logs_give_theirs_up() {
    const PAYLOAD_BYTES: usize = 1_000;
    let engine = engine(64 * PAYLOAD_BYTES);
    let append = |log: &Fixture, index| log.append(vec![command(1, index, 0, &"x".repeat(PAYLOAD_BYTES))]).unwrap();
    let open = |_| {
        let mut log = Fixture::closed(1 << 20);
        log.engine = engine.clone();
        log.open().unwrap();
        append(&log, 0);
        log
    };
    let logs: Vec<Fixture> = (0..20).map(open).collect();
    let (busy, idle) = logs.split_first().unwrap();
    (1..30).for_each(|index| append(busy, index));
    assert!((0..30).all(|index| !busy.log().is_cold(index)));
    assert!(idle.iter().all(|log| !log.log().is_cold(0)), "everything fits");
    (30..70).for_each(|index| append(busy, index));
    assert!((20..70).all(|index| !busy.log().is_cold(index)));
    assert!(idle.iter().all(|log| log.log().is_cold(0)));
}
