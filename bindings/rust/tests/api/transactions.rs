// SPDX-License-Identifier: Apache-2.0
//! Transactions that read and then write lose no local update.

use crate::*;

fn add_one(txn: &mut WriteTransaction) -> Result<i64> {
    let mut notes = txn.open_collection(NOTES)?;
    let count = notes.get("n")?.map_or(Ok(0), |value| value.as_i64())?;
    notes.insert("n", count + 1)?;
    Ok(count)
}

#[test]
fn only_a_key_that_was_read_fails_a_commit() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let conflict = Some(ErrorKind::Conflict);
    for (key, failure) in [("n", conflict), ("blind", None), ("seen", conflict)] {
        let mut txn = space.begin_write()?;
        add_one(&mut txn)?;
        txn.open_collection(NOTES)?.get("seen")?;
        txn.open_collection(NOTES)?.insert("blind", 1)?;
        put(&space, key, 5)?;
        assert_eq!(txn.commit().err().map(|error| error.kind()), failure, "{key}");
    }
    Ok(())
}

#[test]
fn threads_draw_each_number_once() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let mut drawn: Vec<i64> = std::thread::scope(|scope| {
        let work = || [(); 10].map(|()| space.transact(add_one).unwrap());
        [(); 8].map(|()| scope.spawn(work)).into_iter().flat_map(|t| t.join().unwrap()).collect()
    });
    drawn.sort();
    assert_eq!(drawn, Vec::from_iter(0..80));
    let refused: Outcome = space.try_transact(|txn| Err(add_one(txn)?.to_string().into()));
    assert_eq!(refused.unwrap_err().to_string(), "80");
    assert_eq!(space.transact(add_one)?, 80);
    Ok(())
}
