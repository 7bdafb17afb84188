//! The table of cases in `recovery.rs`, one test for each row.

mod fixture;

use super::*;
use crate::Provenance;
use fixture::*;
use std::fs::{self, File};
use std::io::Write;

/// The rows, in order, each with its test.
macro_rules! cases {
    ($($case:literal $test:ident $body:block)*) => {
        const CASES: &[&str] = &[$($case),*];
        $(#[test] fn $test() $body)*
    };
}

cases! {
    "clean-stop" a_log_is_used_without_a_check_after_a_clean_stop {
        let disk = log_after(Ended::Clean, ONE_SEGMENT);
        flip(&disk, POINT + 5);
        let (directory, log) = disk.open();
        assert_eq!(directory.checked_bytes(), 0);
        assert_eq!((log.positions().log_end.offset, log.recovery_point()), (Offset(END), Offset(END)));
    }

    "clean-stop-short" a_log_that_became_shorter_after_a_clean_stop_is_refused {
        for at_a_batch in [true, false] {
            let disk = log_after(Ended::Clean, ONE_SEGMENT);
            let (path, start, end) = place_of(&disk, END - 1);
            cut_to(&path, if at_a_batch { start } else { end - 9 });
            let message = refused(&disk);
            assert!(message.contains(&format!("is damaged at byte {start}, offset {}", END - 1)), "{message}");
            assert!(message.contains(path.to_str().unwrap()) && message.contains("Run `klamm cluster health`"), "{message}");
        }
    }

    "torn-tail-killed" an_incomplete_batch_is_cut_off_after_a_kill {
        for ahead in [0, 5000] {
            let disk = log_after(Ended::Killed, ONE_SEGMENT);
            let (path, start, end) = place_of(&disk, END - 1);
            cut_to(&path, (start + end) / 2);
            cut_to(&path, (start + end) / 2 + ahead);
            drop(served_to(&disk, END - 1));
            assert_eq!(set_aside(&disk), []);
        }
    }

    "torn-tail-lost" an_incomplete_batch_is_cut_off_after_a_machine_failure {
        for segment_bytes in [ONE_SEGMENT, SEGMENTS] {
            let disk = log_after(Ended::Lost, segment_bytes);
            let (path, start, end) = place_of(&disk, END - 1);
            cut_to(&path, (start + end) / 2);
            drop(served_to(&disk, END - 1));
            assert_eq!(set_aside(&disk), []);
        }
    }

    "garbage-tail-killed" data_that_no_interrupted_write_leaves_shows_a_failed_volume {
        let disk = log_after(Ended::Killed, ONE_SEGMENT);
        let (path, _, end) = place_of(&disk, END - 1);
        write_at(&path, end, &[0xa7; 100]);
        assert_eq!(served_to(&disk, END).0.provenance(), Provenance::PowerLoss);
        assert_eq!(set_aside(&disk), [(format!("{END:020}.log.lost"), 100)]);
    }

    "garbage-tail-lost" invalid_data_is_set_aside_after_a_machine_failure {
        let disk = log_after(Ended::Lost, ONE_SEGMENT);
        let (path, _, end) = place_of(&disk, END - 1);
        write_at(&path, end, &[0xa7; 100]);
        drop(served_to(&disk, END));
        assert_eq!(set_aside(&disk), [(format!("{END:020}.log.lost"), 100)]);
    }

    "preallocated-zeros" preallocated_space_stays {
        for ended in [Ended::Killed, Ended::Lost] {
            let disk = log_after(ended, ONE_SEGMENT);
            let (path, _, end) = place_of(&disk, END - 1);
            let length = logical_bytes(&path);
            assert!(length > end + 1000);
            drop(disk.open());
            assert_eq!(logical_bytes(&path), length);
            drop(served_to(&disk, END));
        }
    }

    "zeros-in-closed-segment" a_closed_segment_that_was_not_trimmed_is_trimmed {
        for ended in [Ended::Killed, Ended::Lost] {
            let disk = log_after(ended, SEGMENTS);
            let (path, _, _) = place_of(&disk, POINT + 5);
            let length = logical_bytes(&path);
            cut_to(&path, 70_000);
            let opened = served_to(&disk, END);
            assert_eq!(logical_bytes(&path), length);
            drop(opened);
        }
    }

    "bad-crc-above-killed" an_invalid_batch_before_others_is_refused_after_a_kill {
        for segment_bytes in [ONE_SEGMENT, SEGMENTS] {
            for offset in [POINT, POINT + 8] {
                let disk = log_after(Ended::Killed, segment_bytes);
                flip(&disk, offset);
                let (path, start, _) = place_of(&disk, offset);
                let message = refused(&disk);
                assert!(message.contains(&format!("{} is damaged at byte {start}, offset {offset}", path.display())), "{message}");
            }
        }
    }

    "bad-crc-above-lost" damage_that_no_machine_failure_explains_is_refused {
        for (segment_bytes, offset) in [(ONE_SEGMENT, POINT + 8), (SEGMENTS, POINT + 2), (SEGMENTS, END - 1)] {
            let disk = log_after(Ended::Lost, segment_bytes);
            flip(&disk, offset);
            assert!(refused(&disk).contains("no power failure explains"));
        }
    }

    "hole-lost" a_hole_ends_the_log_after_a_machine_failure_and_the_rest_is_set_aside {
        let disk = log_after(Ended::Lost, ONE_SEGMENT);
        let (path, start, _) = place_of(&disk, POINT + 8);
        let (_, _, end) = place_of(&disk, END - 1);
        write_at(&path, start, &[0; 100]);
        let lost = fs::read(&path).unwrap()[start as usize..end as usize].to_vec();
        drop(served_to(&disk, POINT + 8));
        let aside = pending(&disk).remove(0);
        assert_eq!(fs::read(&aside).unwrap(), lost);

        let disk = log_after(Ended::Lost, SEGMENTS);
        make_hole(&disk, POINT + 2);
        let later: Vec<PathBuf> = disk.files(".log").into_iter().filter(|path| *path > place_of(&disk, POINT + 2).0).collect();
        let bytes: Vec<Vec<u8>> = later.iter().map(|path| fs::read(path).unwrap()).collect();
        assert!(later.len() >= 2);
        drop(served_to(&disk, POINT + 2));
        let aside = pending(&disk);
        assert_eq!(aside.len(), later.len() + 1);
        assert_eq!(aside[1..].iter().map(|path| fs::read(path).unwrap()).collect::<Vec<_>>(), bytes);
        drop(served_to(&disk, POINT + 3));
    }

    "hole-killed" a_hole_after_a_kill_shows_a_failed_volume_unless_its_records_were_synced {
        let disk = log_after(Ended::Killed, ONE_SEGMENT);
        assert_eq!(disk.open().0.provenance(), Provenance::Killed);
        make_hole(&disk, POINT + 8);
        assert_eq!(served_to(&disk, POINT + 8).0.provenance(), Provenance::PowerLoss);
        assert_eq!(pending(&disk).len(), 1);

        let disk = log_after(Ended::Killed, ONE_SEGMENT);
        make_hole(&disk, POINT + 8);
        fs::write(disk.root.path().join("klamm.durable"), format!("0\n1\norders 0 {}\n", POINT + 9)).unwrap();
        assert!(refused(&disk).contains("these records were on disk"));
    }

    "bad-crc-below" records_below_the_recovery_point_are_not_read {
        for ended in [Ended::Killed, Ended::Lost] {
            let disk = log_after(ended, ONE_SEGMENT);
            scribble_below(&disk);
            let (directory, log) = disk.open();
            assert_eq!((log.positions().log_end.offset, log.recovery_point()), (Offset(END), Offset(POINT)));
            let (_, start, _) = place_of_above(&disk, POINT);
            assert_eq!(directory.checked_bytes(), log.size_bytes() - start);
            assert!(matches!(append(&log, &[nth(END - 1)])[0], Outcome::Duplicate { .. }));
            let read = log.read(Offset(POINT), 1 << 20, Bound::LogEnd, Minimum::OneBatch).unwrap();
            assert_eq!(whole_batches(&bytes_of(&read.slice.unwrap())).len() as i64, END - POINT);
            assert!(log.read(Offset(3), 1 << 20, Bound::LogEnd, Minimum::OneBatch).is_err(), "a consumer gets an error");
        }
    }

    "bad-header-below" an_invalid_header_on_the_way_to_the_recovery_point_is_refused {
        for ended in [Ended::Killed, Ended::Lost] {
            let disk = log_after(ended, ONE_SEGMENT);
            let (path, start, _) = place_of(&disk, POINT - 1);
            // The magic.
            write_at(&path, start + 16, &[9]);
            let message = refused(&disk);
            assert!(message.contains(&format!("at byte {start}, offset {}: ", POINT - 1)), "{message}");
            assert!(message.contains("below the recovery point 20"), "{message}");
        }
    }

    "short-below" a_log_that_ends_below_its_recovery_point_is_refused {
        for ended in [Ended::Killed, Ended::Lost] {
            for (segment_bytes, offset) in [(ONE_SEGMENT, POINT - 1), (ONE_SEGMENT, 0), (SEGMENTS, POINT - 1)] {
                let disk = log_after(ended, segment_bytes);
                let (path, start, _) = place_of(&disk, offset);
                let later = disk.files(".log").into_iter().filter(|other| *other > path);
                later.for_each(|path| fs::remove_file(path).unwrap());
                cut_to(&path, start);
                let message = refused(&disk);
                assert!(message.contains(&format!("at byte {start}, offset ")), "{message}");
            }
        }
    }

    "gap-killed" missing_offsets_after_a_kill_show_a_failed_volume {
        let disk = log_after(Ended::Killed, SEGMENTS);
        let (path, start, _) = place_of(&disk, POINT + 4);
        cut_to(&path, start);
        assert_eq!(served_to(&disk, POINT + 4).0.provenance(), Provenance::PowerLoss);
        assert!(!pending(&disk).is_empty());
    }

    "gap-lost" missing_offsets_end_the_log_after_a_machine_failure {
        let disk = log_after(Ended::Lost, SEGMENTS);
        let (path, start, _) = place_of(&disk, POINT + 4);
        cut_to(&path, start);
        let later = disk.files(".log").into_iter().filter(|other| *other > path).count();
        drop(served_to(&disk, POINT + 4));
        assert_eq!(pending(&disk).len(), 1 + later);
        let read = crate::SetAside::directories(disk.root.path()).unwrap()[0].read((0, 0), |_| true).unwrap();
        assert_eq!(read.damaged[0].start, Offset(POINT + 4), "a marker may be missing");

        let disk = log_after(Ended::Lost, SEGMENTS);
        let (path, _, _) = place_of(&disk, POINT + 4);
        fs::remove_file(&path).unwrap();
        let base: i64 = path.file_stem().unwrap().to_str().unwrap().parse().unwrap();
        drop(served_to(&disk, base));
    }

    "log-start-beyond" a_log_that_ends_below_its_start_is_replaced_by_an_empty_one {
        let disk = Disk::new(ONE_SEGMENT);
        let (directory, log) = disk.open();
        append(&log, &[batch(5, 10), batch(5, 10)]);
        log.advance_log_start(Offset(10)).unwrap();
        directory.save_boot_record(|| vec![log.clone()]).unwrap();
        directory.checkpoint(&[log]).unwrap();
        drop(directory);
        lose_machine(&disk);
        cut_to(&disk.files(".log")[0], 20);
        let opened = disk.open();
        assert_eq!(append(&opened.1, &[batch(1, 1)]), [appended(10)]);
        assert_eq!(contents(&opened.1), [(10, 10)]);
    }

    "log-start-wrong" a_log_start_above_the_log_end_is_ignored_after_a_clean_stop {
        let disk = log_after(Ended::Clean, SEGMENTS);
        fs::write(disk.root.path().join("log-start-offset-checkpoint"), "0\n1\norders 0 1000\n").unwrap();
        drop(served_to(&disk, END));
        assert_eq!(set_aside(&disk), []);
    }

    "end-below-high-watermark" a_log_that_lacks_committed_records_after_a_kill_shows_a_failed_volume {
        let shortened = |checkpoint: &str| {
            let disk = log_after(Ended::Killed, ONE_SEGMENT);
            let (path, start, _) = place_of(&disk, END - 1);
            fs::write(disk.root.path().join(checkpoint), format!("0\n1\norders 0 {END}\n")).unwrap();
            cut_to(&path, start + 20);
            disk
        };
        let disk = shortened("replication-offset-checkpoint");
        assert_eq!(served_to(&disk, END - 1).0.provenance(), Provenance::PowerLoss);
        let message = refused(&shortened("log-start-offset-checkpoint"));
        assert!(message.contains("records up to offset 40 were"), "{message}");
    }

    "index-missing" a_missing_index_is_rebuilt_from_the_headers {
        with_index_files(|path| fs::remove_file(path).unwrap());
    }

    "index-short" a_short_index_is_completed_from_the_headers {
        with_index_files(|path| {
            let bytes = fs::read(path).unwrap();
            fs::write(path, &bytes[..bytes.len() / 2 / 24 * 24]).unwrap();
        });
    }

    "index-corrupt" an_index_that_does_not_match_is_rebuilt_from_the_headers {
        with_index_files(|path| fs::write(path, [0xff; 240]).unwrap());
        with_index_files(|path| fs::write(path, [[0, 0, 0, 9], [0, 0, 0, 70]].concat()).unwrap());
        with_index_files(|path| write_at(path, 8, &[0; 8]));
    }

    "index-ahead" index_entries_above_the_log_end_are_cut_off {
        with_index_files(|path| {
            // An entry of a batch that does not exist. In the time index, its timestamp is unknown, too.
            let last = [[0, 0, 0, 99], [0, 0, 0x70, 0]].concat();
            File::options().append(true).open(path).unwrap().write_all(&last).unwrap();
        });
    }

    "snapshot-missing" producers_are_restored_from_an_earlier_snapshot_and_the_headers_after_it {
        for segment_bytes in [ONE_SEGMENT, SEGMENTS] {
            let disk = log_after(Ended::Lost, segment_bytes);
            fs::remove_file(snapshot_at(&disk, POINT)).unwrap();
            drop(served_to(&disk, END));
        }
    }

    "snapshot-stale" a_snapshot_above_the_log_end_is_removed {
        let disk = log_after(Ended::Lost, ONE_SEGMENT);
        // This snapshot has a much later sequence number of the producer.
        let (_other, other_log) = {
            let other = Disk::new(ONE_SEGMENT);
            let opened = other.open();
            append(&opened.1, &[produced(9, 0, 500, 1)]);
            opened.1.flush_and_move_recovery_point().unwrap();
            fs::copy(snapshot_at(&other, 1), snapshot_at(&disk, END + 7)).unwrap();
            opened
        };
        drop(other_log);
        drop(served_to(&disk, END));
        assert!(!snapshot_at(&disk, END + 7).exists());
        assert!(snapshot_at(&disk, POINT).exists(), "the next recovery would start with it");
    }

    "snapshot-corrupt" a_damaged_snapshot_is_ignored {
        for segment_bytes in [ONE_SEGMENT, SEGMENTS] {
            let disk = log_after(Ended::Killed, segment_bytes);
            write_at(&snapshot_at(&disk, POINT), 12, b"#");
            drop(served_to(&disk, END));
        }
    }

    "checkpoint-missing" the_whole_log_is_checked_without_a_recovery_point {
        let damages: [fn(&Path); 2] = [|path| fs::remove_file(path).unwrap(), |path| fs::write(path, "0\n7\n").unwrap()];
        for damage in damages {
            let disk = log_after(Ended::Lost, SEGMENTS);
            damage(&disk.root.path().join("recovery-point-offset-checkpoint"));
            let (directory, log) = served_to(&disk, END);
            assert_eq!(directory.checked_bytes(), log.size_bytes() - nth(0).len() as u64, "all but the new record");
            assert_eq!(log.recovery_point(), Offset(END), "there is one again");
            drop((directory, log));
            // Missing offsets are accepted if compaction may have caused them.
            let disk = log_after(Ended::Lost, SEGMENTS);
            damage(&disk.root.path().join("recovery-point-offset-checkpoint"));
            let (path, start, _) = place_of(&disk, 3);
            cut_to(&path, start);
            for _ in 0..2 {
                let directory = disk.open_directory();
                assert!(disk.open_log(&directory).unwrap_err().is_damage());
                directory.save_boot_record(Vec::new).unwrap();
            }
            damage(&disk.root.path().join("recovery-point-offset-checkpoint"));
            mark_compacted(&disk, 0);
            let (_directory, log) = disk.open();
            assert_eq!(log.positions().log_end.offset, Offset(END));
        }
    }

    "checkpoint-old" offsets_removed_by_compaction_may_be_missing_above_an_old_recovery_point {
        for ended in [Ended::Killed, Ended::Lost] {
            let disk = log_after(ended, SEGMENTS);
            let (path, start, _) = place_of(&disk, POINT + 4);
            cut_to(&path, start);
            mark_compacted(&disk, END);
            let (_directory, log) = disk.open();
            assert_eq!(log.positions().log_end.offset, Offset(END));
            assert_eq!(contents(&log).last(), Some(&(END - 1, END - 1)));
        }
    }

    "gap-at-point" a_recovery_point_after_offsets_removed_by_compaction_is_found {
        for ended in [Ended::Killed, Ended::Lost] {
            let disk = log_after(ended, SEGMENTS);
            let logs = disk.files(".log");
            let base: i64 = logs[1].file_stem().unwrap().to_str().unwrap().parse().unwrap();
            let (path, start, _) = place_of(&disk, base - 1);
            assert_eq!(path, logs[0]);
            cut_to(&path, start);
            fs::write(disk.root.path().join("recovery-point-offset-checkpoint"), format!("0\n1\norders 0 {base}\n")).unwrap();
            refused(&disk);
            mark_compacted(&disk, base);
            let (_directory, log) = disk.open();
            assert_eq!(contents(&log).len() as i64, END - 1);
        }
    }

    "checkpoint-ahead" a_recovery_point_above_the_log_end_is_refused {
        for ended in [Ended::Clean, Ended::Killed, Ended::Lost] {
            let disk = log_after(ended, ONE_SEGMENT);
            fs::write(disk.root.path().join("recovery-point-offset-checkpoint"), "0\n1\norders 0 41\n").unwrap();
            let message = refused(&disk);
            assert!(message.contains("offset 40: "), "{message}");
        }
    }

    "first-missing" a_log_without_its_first_segment_is_refused_while_its_epochs_show_that {
        for (ended, has_epochs) in [Ended::Clean, Ended::Killed, Ended::Lost].into_iter().flat_map(|one| [(one, true), (one, false)]) {
            let disk = log_after(ended, SEGMENTS);
            fs::remove_file(&disk.files(".log")[0]).unwrap();
            if !has_epochs {
                fs::remove_file(disk.directory().join("leader-epoch-checkpoint")).unwrap();
            }
            for ending in [".index", ".timeindex"] {
                fs::remove_file(disk.directory().join(format!("{:020}{ending}", 0))).unwrap();
            }
            let message = refused(&disk);
            assert!(message.contains("lacks the segments with offsets 0 to "), "{message}");
            lose_machine(&disk);
            assert_eq!(refused(&disk), message);
            fs::remove_file(disk.directory().join("leader-epoch-checkpoint")).unwrap();
            let (_directory, log) = disk.open();
            assert!(log.log_start() > Offset::ZERO && log.positions().log_end.offset == Offset(END));
        }
        let disk = log_after(Ended::Killed, SEGMENTS);
        let (boot, copy) = (disk.root.path().join("klamm.boot"), disk.root.path().join("copy"));
        fs::copy(&boot, &copy).and_then(|_| fs::rename(&copy, &boot)).unwrap();
        fs::remove_file(&disk.files(".log")[0]).unwrap();
        assert!(refused(&disk).contains("lacks the segments"), "a plain copy");
        // An imported log can have its epochs from before a deletion.
        let disk = log_after(Ended::Lost, SEGMENTS);
        fs::remove_file(&disk.files(".log")[0]).unwrap();
        fs::write(disk.root.path().join("recovery-point-offset-checkpoint"), format!("0\n1\norders 0 {POINT}\n")).unwrap();
        assert!(disk.open().1.log_start() > Offset::ZERO);
    }

    "epochs-missing" leader_epochs_are_rebuilt_from_the_headers {
        for damaged in [None, Some(&b""[..]), Some(b"\xff")] {
            for segment_bytes in [ONE_SEGMENT, SEGMENTS] {
                let disk = log_after(Ended::Lost, segment_bytes);
                let path = disk.directory().join("leader-epoch-checkpoint");
                let right = fs::read(&path).unwrap();
                match damaged {
                    None => fs::remove_file(&path).unwrap(),
                    Some(bytes) => fs::write(&path, bytes).unwrap(),
                }
                drop(served_to(&disk, END));
                assert_eq!(fs::read(&path).unwrap(), right);
            }
        }
    }

    "overlap" a_segment_that_begins_below_the_end_of_the_previous_one_is_refused {
        for (ended, base) in [(Ended::Lost, POINT - 5), (Ended::Killed, POINT + 5)] {
            let disk = log_after(ended, ONE_SEGMENT);
            fs::copy(&disk.files(".log")[0], disk.directory().join(format!("{base:020}.log"))).unwrap();
            refused(&disk);
        }
    }

    "leftover-deleted" files_of_deleted_segments_are_removed {
        let names = ["00000000000000000000.log.deleted", "00000000000000000007.index", "leader-epoch-checkpoint.tmp"];
        assert_leftovers_go(&names);
    }

    "leftover-cleaned" files_of_an_interrupted_compaction_are_removed {
        assert_leftovers_go(&["00000000000000000000.log.cleaned", "00000000000000000000.index.cleaned"]);
    }

    "swap-ready" an_interrupted_replacement_of_segments_is_completed {
        for renamed in 0..=2 {
            let disk = log_after(Ended::Lost, SEGMENTS);
            let logs = disk.files(".log");
            let merged = swap_of(&disk, &logs[..2], ".log.swap");
            logs[..renamed].iter().for_each(|path| fs::rename(path, format!("{}.deleted", path.display())).unwrap());
            drop(served_to(&disk, END));
            assert_eq!(fs::read(&logs[0]).unwrap(), merged);
            assert!(!logs[1].exists() && disk.files(".swap").is_empty() && disk.files(".deleted").is_empty());
        }
    }

    "swap-begun" an_unfinished_replacement_is_undone {
        let disk = log_after(Ended::Lost, SEGMENTS);
        let logs = disk.files(".log");
        let before = fs::read(&logs[0]).unwrap();
        swap_of(&disk, &logs[..2], ".log.cleaned");
        fs::write(disk.directory().join("00000000000000000000.timeindex.swap"), b"x").unwrap();
        drop(served_to(&disk, END));
        assert!(fs::read(&logs[0]).unwrap() == before && logs[1].exists());
        assert!(disk.files(".swap").is_empty() && disk.files(".cleaned").is_empty());
    }

    "swap-indexes" a_replacement_without_its_indexes_gets_new_ones {
        let disk = log_after(Ended::Lost, SEGMENTS);
        let logs = disk.files(".log");
        let merged = swap_of(&disk, &logs[..2], ".log");
        fs::remove_file(&logs[1]).unwrap();
        fs::write(disk.directory().join("00000000000000000000.index.swap"), b"12345678").unwrap();
        drop(served_to(&disk, END));
        assert!(fs::read(&logs[0]).unwrap() == merged && disk.files(".swap").is_empty());
    }

    "half-created" an_incomplete_directory_becomes_an_empty_log {
        let disk = Disk::new(ONE_SEGMENT);
        fs::create_dir_all(disk.directory()).unwrap();
        let (_directory, log) = disk.open();
        assert_eq!(append(&log, &[batch(1, 10)]), [appended(0)]);
        let id = fs::read_to_string(disk.directory().join("partition.metadata")).unwrap();
        assert_eq!(id, format!("version: 0\ntopic_id: {}\n", log.topic_id()));
    }

    "deleted-folder" the_directory_of_a_deleted_partition_is_removed {
        let disk = log_after(Ended::Lost, ONE_SEGMENT);
        let directory = disk.root.path().join("gone-0.0123456789abcdef0123456789abcdef-delete");
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("00000000000000000000.log"), b"x").unwrap();
        drop(served_to(&disk, END));
        assert!(!directory.exists());
    }

    "unknown-partition" the_directory_of_an_unknown_topic_is_kept_as_a_stray {
        let disk = log_after(Ended::Lost, ONE_SEGMENT);
        let directory = disk.root.path().join("unheard-of-3");
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("00000000000000000000.log"), b"x").unwrap();
        let directory = disk.open_directory();
        let found = directory.partitions().unwrap();
        assert_eq!(found.len(), 2);
        directory.rename_stray_partition(&found[1], None).unwrap();
        assert_eq!(directory.partitions().unwrap(), found[..1]);
        drop(directory);
        drop(served_to(&disk, END));
        let entries = fs::read_dir(disk.root.path()).unwrap().map(|entry| entry.unwrap().path());
        let stray: Vec<PathBuf> = entries.filter(|path| path.to_str().unwrap().ends_with("-stray")).collect();
        assert!(stray[0].file_name().unwrap().to_str().unwrap().starts_with("unheard-of-3."));
        assert_eq!(fs::read(stray[0].join("00000000000000000000.log")).unwrap(), b"x");
    }

    "foreign-files" other_files_and_directories_are_left_alone {
        let disk = log_after(Ended::Lost, ONE_SEGMENT);
        let root = disk.root.path();
        fs::create_dir(root.join("lost+found")).unwrap();
        let foreign = [root.join("notes.txt"), root.join("lost+found/x-1"), disk.directory().join("notes.log"), disk.directory().join("7.log")];
        foreign.iter().for_each(|path| fs::write(path, b"mine").unwrap());
        drop(served_to(&disk, END));
        assert!(foreign.iter().all(|path| fs::read(path).unwrap() == b"mine"));
    }
}

#[test]
fn every_row_of_the_table_has_its_test_and_every_test_its_row() {
    let head = include_str!("../recovery.rs");
    let rows = head.lines().filter_map(|line| line.strip_prefix("//! | ")?.split(" | ").next());
    let rows: Vec<&str> = rows.filter(|row| *row != "case").collect();
    assert_eq!(rows, CASES, "in the same order, each once");
    let distinct: std::collections::BTreeSet<_> = rows.iter().collect();
    assert_eq!(distinct.len(), rows.len());
}
