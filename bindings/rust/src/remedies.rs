// SPDX-License-Identifier: Apache-2.0
//! Restates the remedies in the C library's messages in terms of this crate.

/// tests/bindings/test_rust.py checks that each fragment still occurs in the library.
const REMEDIES: &[(&str, &str)] = &[
    ("set widen to change it", "to change it, open it for writing with TableDefinition::widen"),
    ("leave it out or drop the table", "leave it out or drop the table with Space::drop_table"),
    ("add it to the schema", "add it to TableDefinition::columns"),
    ("open it with a schema", "open it for writing with TableDefinition::columns"),
    (
        "commit with the option mass",
        "call WriteTransaction::allow_mass_delete or Space::drop_table_unguarded",
    ),
    ("meshsync_options.secret", "Builder::secret"),
    ("meshsync_encrypt()", "'meshnode encrypt', or open it without a secret"),
    ("with MESHSYNC_MODE_READ", "with Builder::read_only"),
    ("use meshsync_snapshot_cursor()", "use ReadTransaction::cursor"),
    ("with meshsync_content_add()", "with Space::create_file"),
    ("with meshsync_array_pack()", "with Value::from_array"),
    ("with meshsync_row_pack()", "with Table::insert"),
    ("or proceed anyway", "or call Space::tag_anyway"),
    ("use wait to learn", "use Space::wait to learn"),
    ("do a space upgrade", "run 'meshnode space upgrade'"),
    ("upgrade it to version 3", "run 'meshnode space upgrade SPACE --version 3'"),
    ("verify the space to find out", "run 'meshnode verify' to find out"),
    ("verify the space while", "run 'meshnode verify SPACE' while"),
    ("set it aside and join again", "run 'meshnode repair' and join again"),
    ("move the store aside and join again", "run 'meshnode repair' and join again"),
    ("or erase the local copy first", "or first run 'meshnode space leave --erase'"),
    (
        "call meshsync_cold_attach(), or give it up with meshsync_cold_abandon()",
        "start 'meshnode run --cold-tier URL' and use Builder::client, or give it up with \
         'meshnode init --cold-tier off'",
    ),
    ("expires_ms is in the past", "Invite::expires is in the past"),
    (": it is a Unix time in milliseconds, not a duration", ""),
];

#[cold]
pub fn in_rust(mut message: String) -> String {
    for (fragment, remedy) in REMEDIES {
        if message.contains(fragment) {
            message = message.replace(fragment, remedy);
        }
    }
    message
}
