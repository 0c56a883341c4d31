// SPDX-License-Identifier: Apache-2.0
//! Push and pull move exact versions, report the files at fault, and can be cancelled.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::{fs, ops::ControlFlow};

use meshsync::workcopy::*;

use crate::{ChangeKind, ErrorKind, Outcome, fails, folder, meshnode, offline};

#[test]
fn push_and_pull() -> Outcome {
    let home = folder();
    let [path, a, copy, other] = ["d", "d/a", "e", "other"].map(|name| home.0.join(name));
    fs::create_dir_all(&path)?;
    fs::write(&a, "1")?;
    fs::write(path.join("b"), "1")?;
    let node = offline().open(home.0.join("node"))?;
    node.start()?;
    node.listen("127.0.0.1:0")?;
    let here = Options { node: Some(&node), ..Default::default() };

    let stopped = push(&path, Options { progress: Some(&|_| ControlFlow::Break(())), ..here });
    assert_eq!(stopped.unwrap_err().error.kind(), ErrorKind::Cancelled);
    let panics = || push(&path, Options { progress: Some(&|_| panic!("on purpose")), ..here });
    assert!(catch_unwind(AssertUnwindSafe(panics)).is_err());
    let first = push(&path, Options { tag: Some("v1"), message: Some("first"), ..here })?;
    assert_eq!((first.created, first.added, first.copies), (true, 2, 0));

    fs::write(&a, "22")?;
    let edits = status(&path, here)?;
    let refused = pull(&path, here).unwrap_err();
    assert_eq!(refused.reports[0].files[0].path.as_os_str(), "a");
    fails::<()>(Err(refused.into()), ErrorKind::Conflict, "Options::force");
    let second = push(&path, here)?;
    for report in [edits, diff(&path, Some("v1"), Some("main"), here)?] {
        assert!(matches!(
            report.files[..],
            [Change { kind: ChangeKind::Modified, bytes_before: 1, bytes: 2, .. }]
        ));
    }
    let [new, old] = &log(&path, here)?.versions[..] else { panic!("expected two versions") };
    assert!(new.is_main && new.parents == [first.version]);
    assert!(old.tags == ["v1"] && old.message == "first");
    fs::write(&a, "333")?;
    push(&path, here)?;
    assert_eq!(prune(&path, 1, here)?.versions[0].id, second.version);

    let ticket = node.space(&first.space)?.invite_pushers(0, None)?;
    let there = Options { directory: Some(&other), ..Default::default() };
    clone(&ticket, Some(&copy), Options { at: Some("v1"), only: &["a"], ..there })?;
    assert_eq!(fs::read(copy.join("a"))?, b"1");
    pull(&copy, Options { at: Some("main"), ..there })?;
    assert_eq!((fs::read(copy.join("a"))?, copy.join("b").exists()), (b"333".into(), false));
    Ok(())
}

#[test]
fn project() -> Outcome {
    let home = folder();
    let [work, node] = ["work", "node"].map(|name| home.0.join(name));
    assert!(std::process::Command::new("git").args(["init", "-q"]).arg(&work).status()?.success());
    let here = Options { directory: Some(&node), ..Default::default() };
    let project = create_project(&work, here)?;
    for name in ["a", "b"] {
        let path = work.join(name);
        fs::write(&path, name)?;
        let pushed = push(&path, here)?;
        assert_eq!((&pushed.space, pushed.collection.as_str()), (&project.space, name));
        fs::remove_file(&path)?;
        pull(&path, here)?;
        assert_eq!(fs::read_to_string(&path)?, name);
    }
    Ok(())
}

#[test]
fn push_to_directory() -> Outcome {
    let home = folder();
    let [path, node, disk, moved] = ["f", "node", "disk", "moved"].map(|name| home.0.join(name));
    fs::create_dir_all(&home.0)?;
    let here = Options { directory: Some(&node), ..Default::default() };
    for byte in [1, 2] {
        fs::write(&path, [byte; 5000])?;
        assert_eq!(push(&path, Options { to: disk.to_str(), ..here })?.copies, 1);
    }
    fs::rename(&disk, &moved)?;
    let grace = Some(std::time::Duration::ZERO);
    assert!(prune(&path, 1, Options { storage: moved.to_str(), grace, ..here })?.bytes > 0);

    let (opened, timeout) = (meshsync::Node::open(&node)?, std::time::Duration::from_secs(60));
    opened.wait_storage(timeout)?;
    fs::rename(&moved, home.0.join("away"))?;
    opened.space("f")?.tag_anyway("stranded", None, "")?;
    assert_eq!(opened.wait_storage(timeout).unwrap_err().kind(), meshsync::ErrorKind::Unreachable);
    assert_eq!(opened.close().unwrap_err().kind(), meshsync::ErrorKind::Unreachable);
    Ok(meshsync::Node::builder().offline().open(&node)?.close()?) // It makes no uploads.
}

#[test]
fn a_tag_that_may_lack_files_is_made_only_on_request() -> Outcome {
    let (home, live) = (folder(), folder());
    fs::create_dir(&live.0)?;
    offline().open(&home.0)?.space("lab")?;
    meshnode(&home, &format!("folder add lab {}", live.0.display()))?;
    drop(live);
    let space = offline().open(&home.0)?.space("lab")?;
    fails(space.tag("v1", None, ""), ErrorKind::State, "Space::tag_anyway");
    assert!(space.tags()?.is_empty() && space.tag_anyway("v1", None, "")?.warning.is_some());
    assert_eq!(space.tags()?.len(), 1);
    Ok(())
}

#[test]
fn git_revisions() -> Outcome {
    let home = folder();
    let (top, long) = (home.0.join("p"), b"0123456789".repeat(30_000));
    let (path, directory) = (top.join("d"), home.0.join("node"));
    let git = |words: &[&str]| {
        let author = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
        let done =
            std::process::Command::new("git").current_dir(&top).args(author).args(words).output();
        assert!(done.is_ok_and(|done| done.status.success()), "git {words:?}");
    };
    fs::create_dir_all(&top)?;
    let node = offline().open(&directory)?;
    let here = Options { node: Some(&node), ..Default::default() };
    for name in ["old", "new"] {
        fs::create_dir_all(path.join("sub"))?;
        fs::write(path.join("sub").join(name), &long)?;
        fs::write(path.join("t"), format!("{name}\n"))?;
        git(&["init"]);
        push(&path, here)?;
        git(&["add", "-A"]);
        git(&["commit", "-m", name]);
        fs::remove_dir_all(&path)?;
    }
    let found = diff(&path, Some("HEAD~"), Some("HEAD"), Options { lines: true, ..here })?;
    assert_eq!(found.renames, [("sub/old".into(), "sub/new".into())].into());
    assert!(String::from_utf8_lossy(&found.patch).contains("-old\n+new\n"));

    let bytes = read(&path, Options { at: Some("HEAD~"), ..here }, |reader| {
        assert!(matches!(
            reader.list("", false)?[..],
            [Entry { is_dir: true, .. }, Entry { bytes: 4, .. }]
        ));
        assert_eq!(reader.list("", true)?[0].name.as_os_str(), "sub/old");
        assert_eq!(reader.read_at("sub/old", &mut [0; 8], 299_997)?, 3);
        fails(reader.read("sub/new"), ErrorKind::NotFound, "sub/new");
        reader.read("sub/old")
    })?;
    assert!(bytes == long);
    Ok(())
}
