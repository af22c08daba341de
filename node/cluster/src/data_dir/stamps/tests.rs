#![expect(clippy::unwrap_used, reason = "tests")]

use quorate_faulty_vfs::{Disk, Fault, Filter, OperationKind, PowerCut};
use quorate_raft::MemoryStore;

use super::*;

fn stamps(disk: &Disk, store: &Arc<MemoryStore>) -> Stamps {
    Stamps {
        vfs: disk.vfs(),
        store: store.mount(),
        root: "/data".into(),
        cluster: ClusterId(0xab),
        node: NodeId(3),
        metadata_log: None,
        uses_journal: true,
    }
}

#[test]
fn the_names_and_rows_keep_their_format() {
    let disk = Disk::default();
    let stamps = stamps(&disk, &Arc::default());
    stamps.advance().unwrap();
    disk.inject(Filter::on(OperationKind::Rename).nth(1), Fault::Broken);
    stamps.advance().unwrap_err();
    let paths = [
        "/data/journal/000000000000000000000000000000ab-3-1.journal-stamp",
        "/data/replicas/.000000000000000000000000000000ab-3-2.stamp",
    ];
    assert_eq!(disk.paths(), paths.map(PathBuf::from));
    let value = vec![0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2];
    assert_eq!(stamps.store.scan(&[]).unwrap(), [(b"nsj".to_vec(), value.clone()), (b"nsr".to_vec(), value)]);
}

#[test]
fn interrupted_startups_leave_valid_stamps() {
    for cut in [PowerCut::LoseAll, PowerCut::KeepAll, PowerCut::KeepSome(1)] {
        let disk = Disk::default();
        let store = Arc::default();
        for _ in 0..2 {
            for step in [0, 1, 1, 0] {
                disk.inject(Filter::on(OperationKind::SyncDirectory).nth(step), Fault::Broken);
                stamps(&disk, &store).advance().unwrap_err();
                disk.heal_all();
                disk.power_cut(cut);
                stamps(&disk, &store).verify(true).unwrap();
            }
            stamps(&disk, &store).advance().unwrap();
            disk.power_cut(cut);
            stamps(&disk, &store).verify(true).unwrap();
        }
    }
}

#[test]
fn a_new_node_takes_over_emptied_replicas_but_not_the_journal_of_another() {
    let disk = Disk::default();
    stamps(&disk, &Arc::default()).advance().unwrap();
    let new = Stamps { node: NodeId(4), ..stamps(&disk, &Arc::default()) };
    let error = new.verify(false).unwrap_err().to_string();
    assert!(error.starts_with("/data/journal: ") && error.contains("node 3") && error.contains("node 4"), "{error}");
    disk.lose(&disk.paths()[0]);
    new.verify(false).unwrap();
    new.advance().unwrap();
    new.verify(false).unwrap();
}

#[test]
fn the_owner_is_known_without_the_store() {
    let disk = Disk::default();
    let verify = |cluster, node| verify_owner(&*disk.vfs(), Path::new("/data"), ClusterId(cluster), NodeId(node));
    verify(0xab, 4).unwrap();
    stamps(&disk, &Arc::default()).advance().unwrap();
    verify(0xab, 3).unwrap();
    assert!(verify(0xab, 4).is_err() && verify(0xac, 3).is_err());
}
