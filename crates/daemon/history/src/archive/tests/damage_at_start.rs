//! Files that were damaged while no daemon ran.

use super::*;

fn truncate(file: &Path, bytes: u64) {
    File::options()
        .write(true)
        .open(file)
        .unwrap()
        .set_len(bytes)
        .unwrap();
}

#[test]
fn emptied_segment_is_a_loss_even_if_it_is_the_newest() {
    for rule in [SEVERE, ArchiveRule::CONTEXT] {
        let mut node = Node::new();
        node.store(rule, 1..2, 300);
        truncate(&node.segments()[0], 0);
        for _ in 0..2 {
            node.restart();
            let [loss] = node.status().losses[..] else {
                panic!("{rule:?}")
            };
            assert_eq!(loss.cause, ArchiveLossCause::Damaged);
        }
    }
}

#[test]
fn segment_that_a_kill_left_without_a_block_is_no_damage() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 300);
    let (earlier, state) = (node.segments(), node.settings.directory.join("archive.json"));
    let saved = fs::read(&state).unwrap();
    node.store(MINOR, 2..3, 300);
    truncate(
        node.segments()
            .iter()
            .find(|file| !earlier.contains(file))
            .unwrap(),
        0,
    );
    fs::write(state, saved).unwrap();
    for number in 3..5 {
        node.restart();
        node.store(
            ArchiveRule {
                severity: 2,
                id: number,
            },
            3..4,
            300,
        );
        assert_eq!((node.status().losses, node.status().problem), (vec![], None));
    }
}

#[test]
fn cut_resume_file_is_a_problem() {
    for tap in [key(), key().urgent()] {
        let mut node = Node::new();
        node.archive.set_resume_state(tap, vec![1; 500]);
        node.store(SEVERE, 1..2, 300);
        node.restart();
        assert_eq!(node.status().problem, None);
        truncate(
            &node.settings.directory.join(format!("{:016x}.resume", tap.0)),
            100,
        );
        node.restart();
        assert!(node.problem().contains(".resume file"));
    }
}

#[test]
fn resume_state_does_not_wait_for_a_storm_of_minor_flows() {
    let mut node = Node::new();
    node.archive
        .deposit((0..200).map(|number| deposit(MINOR, number, 100_000)).collect());
    node.archive.set_resume_state(key(), vec![1; 500]);
    node.pass(Duration::ZERO);
    assert!(node.archive.backlog_bytes() > 0);
    node.restart();
    assert_eq!(node.archive.resume_state(key()).unwrap().len(), 500);
}

#[test]
fn cut_state_file_is_a_problem() {
    let mut node = Node::new();
    node.store(SEVERE, 1..2, 300);
    truncate(&node.settings.directory.join("archive.json"), 10);
    node.restart();
    assert!(node.has(1) && node.problem().contains("archive.json"));
}

#[test]
fn plain_resume_file_of_0_4_0_outlives_the_first_encrypted_flow() {
    for is_key_late in [false, true] {
        let mut node = Node::new();
        let (directory, key_file) = (node.settings.directory.clone(), node.root.path().join("key"));
        fs::create_dir(&directory).unwrap();
        let mut names =
            trawl_fixtures::stored::files(&trawl_fixtures::stored::path("0.4.0/archive")).into_iter();
        let name = names
            .find(|name| Path::new(name).extension() == Some("resume".as_ref()))
            .unwrap();
        fs::copy(
            trawl_fixtures::stored::path("0.4.0/archive").join(&name),
            directory.join(&name),
        )
        .unwrap();
        let tap =
            TapKey(u64::from_str_radix(Path::new(&name).file_stem().unwrap().to_str().unwrap(), 16).unwrap());
        if is_key_late {
            node.settings.key = ArchiveKey::new(key_file, true);
            node.settings.key.reload();
        }
        node.restart();
        let state = node.archive.resume_state(tap).unwrap();
        assert!(!state.is_empty());
        node.store(SEVERE, 1..2, 300);
        node.pass(Duration::ZERO);
        assert_eq!(node.status().problem, None);
        node.restart();
        assert_eq!(
            (node.archive.resume_state(tap), node.status().problem),
            (Some(state), None)
        );
    }
}
