/* SPDX-License-Identifier: Apache-2.0 */
/* The table of remedies, with one column for each interface. */
#include "reader/remedies.h"

#include <stdio.h>
#include <string.h>

/* A row without a replacement states the reason. */
#define REMEDY_KEEP NULL      /* The library's text suits the interface. */
#define REMEDY_UNREACHED NULL /* The row cannot apply to the interface. */

/* Messages are recognized by their text. At each position, the first matching row applies.
 * tests/e2e/test_remedies.py checks that each fragment still occurs in the library. */
static const struct remedy {
    const char *context; /* The only context in which the row applies, or NULL for all errors. */
    const char *fragment;
    const char *meshnode;
    const char *python;
} remedy_table[] = {
    {"connector", ": commit with the option mass to override", "", REMEDY_UNREACHED},
    {"load", "commit with the option mass", "pass --mass", "pass mass=True"},
    {"load", "set add_columns", "add --add-columns", "pass add_columns=True"},
    {"load", "and set widen", "with meshnode collection SPACE TABLE --columns NAME:TYPE --widen",
     "with space.table(name, {column: type}, widen=True)"},
    {"load", "set skip_missing_keys", "add --skip-missing-keys", "pass missing_keys='skip'"},
    {"load", "set duplicates", "add --duplicates first or --duplicates last",
     "pass duplicates='first' or duplicates='last'"},
    {"load", "or set overwrite", "or add --prefer file", REMEDY_UNREACHED},
    {"load", "keep the table's version", "add --anyway to keep the table's version",
     REMEDY_UNREACHED},
    {"load", "set rewrite", "add --rewrite", "pass rewrite=True"},
    {"load", "set mode to update", "add --update", "pass mode='update'"},
    {"load", "undo load ", "revert them with meshnode undo SPACE --load ",
     "revert them with space.undo(load=error.load), whose id is "},
    {"bundle create", "use a node that is open for writing", "pass --encrypt, or run the node",
     REMEDY_UNREACHED},
    {NULL, "merge with the option mass", "pass --mass", "pass mass=True"},
    {NULL, "commit with the option mass", "pass --mass",
     "pass mass=True to space.txn() or space.undo()"},
    {NULL, "or make the column nullable",
     "or run 'meshnode collection SPACE TABLE --nullable NAME'",
     "or call table.make_nullable(column)"},
    {NULL, "with add_column", "with 'meshnode collection --add-column'", "with table.add_column()"},
    {NULL, "grant the label too", "pass --label with that label", "pass label= with that label"},
    {NULL, "or proceed anyway", "or pass --anyway", "or pass anyway=True"},
    {NULL, "discard the old keys", "run 'meshnode key discard'", "call meshsync.discard_keys()"},
    {NULL, "create it as plaintext", "create it with --plaintext", "create it with encrypt=False"},
    {NULL, "use a node that is open for writing", REMEDY_KEEP,
     "open the node without read_only=True"},
    {NULL, "the data, or set force", "the data, or pass --force", "the data, or pass force=True"},
    {NULL, "spelling, or set force", "spelling, or pass --force", "spelling, or pass force=True"},
    {NULL, "the alias needs \"anyway\"", "the alias needs --anyway", "the alias needs anyway=True"},
    {NULL, "or set MESHSYNC_REVOKE_OFFLINE", "or pass --offline", "or pass offline=True"},
    {NULL, "or upgrade anyway", "or pass --anyway", "or call space.upgrade(anyway=True)"},
    {NULL, "use wait to learn", "use 'meshnode wait SPACE --peers N' to learn",
     "use space.wait(peers=N) to learn"},
    {NULL, "that this node has its address",
     "that this node has its address (--peer HOST:PORT, or 'meshnode peer add')",
     "that its address was given to node.add_peer()"},
    {NULL, "restore into a new or empty folder",
     "restore into a new or empty folder (select it with -d DIR)", REMEDY_KEEP},
    {NULL, "upgrade it to version 3", "run 'meshnode space upgrade SPACE --version 3'",
     "call space.upgrade(version=3)"},
    {NULL, "upgrade it to version 4", "run 'meshnode space upgrade SPACE --version 4'",
     "call space.upgrade(version=4)"},
    {NULL, "by revoking its device offline", "with 'meshnode access revoke PATH DEVICE --offline'",
     "with space.revoke(device, offline=True)"},
    {NULL, "do a space upgrade", "run 'meshnode space upgrade'", "call space.upgrade()"},
    {NULL, "verify the space to find out", "run 'meshnode verify' to find out",
     "run the command `meshnode verify` to find out"},
    {NULL, "verify the space while", "run 'meshnode verify SPACE' while",
     "run the command `meshnode verify SPACE` while"},
    {NULL, "with the compactable option",
     "with 'meshnode space create' (if you pass --version 2, add --compactable)",
     "with compactable=True"},
    {NULL, "set it aside and join again", "run 'meshnode repair' and join again",
     "run the command `meshnode repair` and join again"},
    {NULL, "move the store aside and join again", "run 'meshnode repair' and join again",
     "run the command `meshnode repair` and join again"},
    {NULL, "join without a name, or erase the local copy first",
     "omit --as, or first run 'meshnode space leave --erase'", REMEDY_UNREACHED},
    {NULL, "run the node with it, and use it as a client",
     "run the node with 'meshnode run --cold-tier URL'",
     "start the command `meshnode run --cold-tier URL`, and open the node with client=True"},
    {NULL, "call meshsync_cold_attach(), or give it up with meshsync_cold_abandon()",
     "set its URL with 'meshnode init --cold-tier URL', or give it up with '--cold-tier off'",
     "start `meshnode run --cold-tier URL` and pass client=True, or give it up with "
     "`meshnode init --cold-tier off`"},
    {NULL, "call meshsync_cold_abandon() to start a new one",
     "run 'meshnode init --cold-tier off' to start a new one",
     "run `meshnode init --cold-tier off` to start a new one"},
    {NULL, "raise content_bytes_max", "raise 'meshnode run --content-bytes-max'",
     "pass a larger content_bytes_max to meshsync.open()"},
    {NULL, "raise the option content_bytes_max", "raise 'meshnode run --content-bytes-max'",
     "pass a larger content_bytes_max to meshsync.open()"},
    {NULL, "open a new one, or raise snapshot_ms_max", "run the command again",
     "take another snapshot, or raise snapshot_ms_max in meshsync.open()"},
    {NULL, "reopen it with a larger store_bytes_max",
     "free space with 'meshnode space compact', or raise --store-bytes-max", REMEDY_KEEP},
    {NULL, "pass it as \"to\"", "pass it with --to", "call space.undo(to=...)"},
    {NULL, "use meshsync_collection_find()", REMEDY_UNREACHED,
     "pass the result of snapshot.freeze() instead of the table"},
    {NULL, "question: a path needs a collection", REMEDY_UNREACHED,
     "key was given without a table: pass table as well"},
    {NULL, "bytes: raise the limit", REMEDY_UNREACHED, "bytes: raise it with table.limit_view()"},
    {NULL, "set that member", REMEDY_UNREACHED, "pass it as a keyword argument instead"},
    {NULL, "with MESHSYNC_MODE_READ", REMEDY_UNREACHED, "with read_only=True"},
    {NULL, "since it was read: read it again", REMEDY_KEEP,
     "since table.entry() read it: read it again"},
    {"clone", "its path on this machine", "its path here with --storage", REMEDY_KEEP},
    {"pull", "its path on this machine", "its path here with --storage", REMEDY_KEEP},
    {"push", "its path on this machine", "its path here with --storage", REMEDY_KEEP},
    {NULL, "reopen it for writing", REMEDY_UNREACHED, "to write, open it without read_only=True"},
    {NULL, "there is no collection ", REMEDY_KEEP, "there is no table "},
    /* These messages also appear in warnings, reports and the log. */
    {REMEDY_ANYWHERE, "(clean up old file versions)", "('content clean --old')",
     "(space.contents.clean(old=True))"},
    {REMEDY_ANYWHERE, "clean up the space's replaced contents",
     "run 'meshnode content clean SPACE --replaced'", "call space.contents.clean(replaced=True)"},
    {REMEDY_ANYWHERE, "check the folder's status", "run 'meshnode folder status'", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "apply as trusted a full bundle",
     "run 'meshnode bundle apply FILE --trust' with a full bundle",
     "call apply_bundle(file, trust=True) with a full bundle"},
    {REMEDY_ANYWHERE, "move it, or have the folder ignore it",
     "move it, or use 'folder add --ignore'", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "add an ignore pattern to the folder", "use 'meshnode folder add --ignore'",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, "among the folder's old versions, get that path",
     "with 'meshnode folder status SPACE --list old', run 'meshnode folder get' on that path",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, "approve the publication", "run 'meshnode folder approve --publish'",
     "call approve(publish=True)"},
    {REMEDY_ANYWHERE, "approve its publication by name",
     "name it in 'meshnode folder approve --publish'", "name it in approve(publish=True)"},
    {REMEDY_ANYWHERE, "the folder's list of problems says for each",
     "'meshnode folder status' says for each", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "ignore or publish it", "ignore or approve it with --publish", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "clean up old file versions, or release files from the folder",
     "run 'meshnode content clean --old', or give up files with 'meshnode folder release'",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, "release it from the folder", "give it up with 'meshnode folder release'",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, "request a sync of the folder", "run 'meshnode folder sync'",
     "call folder.sync()"},
    {REMEDY_ANYWHERE, "restore the files to fill it or approve the folder to sync",
     "run 'meshnode folder restore' to fill it or 'meshnode folder approve' to sync", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "approve the folder to sync the new",
     "run 'meshnode folder approve' to sync the new", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "approve the deletions or restore the files",
     "run 'meshnode folder approve' or 'meshnode folder restore'", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "with another working directory", "with another --work-dir",
     "with another work_dir"},
    {REMEDY_ANYWHERE, "see the space's catch-up state", "see 'meshnode space caught-up'",
     "see space.catch_up_state()"},
    {REMEDY_ANYWHERE, "declare this node caught up",
     "run 'meshnode space caught-up SPACE --assume'", "call space.assume_caught_up()"},
    {REMEDY_ANYWHERE, "or leave their contents out", "or leave them out (--no-content)",
     "or leave them out (content=False)"},
    {REMEDY_ANYWHERE, "leave out the files' contents", "leave out the files (--no-content)",
     "leave out the files (content=False)"},
    {REMEDY_ANYWHERE, "the file, apply it as a trusted one",
     "the file, apply it as trusted (--trust)", "the file, apply it with trust=True"},
    {REMEDY_ANYWHERE, "or accept that and save anyway", "or accept that (--anyway)",
     "or accept that (anyway=True)"},
    {REMEDY_ANYWHERE, "saving anyway leaves it out", "--anyway leaves it out",
     "anyway=True leaves it out"},
    {REMEDY_ANYWHERE, "or save anyway without it", "or leave it out (--anyway)",
     "or leave it out (anyway=True)"},
    {REMEDY_ANYWHERE, "meets it, give it that label", "meets it, give that label (--label)",
     "meets it, give that label (label=)"},
    {REMEDY_ANYWHERE, "start a repair of the storage", "run 'meshnode storage repair'",
     "call space.sync_storage(repair=True)"},
    {REMEDY_ANYWHERE, "verifying its contents lists all",
     "'meshnode content verify PATH' lists all", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "verify the space's contents here", "run 'meshnode content verify' here",
     "call space.contents.verify() here"},
    {REMEDY_ANYWHERE, "verifying the contents names them", "'meshnode content verify' names them",
     "space.contents.verify() names them"},
    {REMEDY_ANYWHERE, "upload it by syncing the storage", "upload it with 'meshnode storage sync'",
     "upload it with space.sync_storage()"},
    {REMEDY_ANYWHERE, "change it by setting rules", "change it with 'meshnode rules'", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "change it by merging a branch", "change it with 'meshnode merge'",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, "change it by running a roll-out", "change it with 'meshnode rollout'",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, "change it by running a task", "change it with 'meshnode task'", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "change it by setting a budget", "change it with 'meshnode budget'",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, "change it by pushing the path", "change it with 'meshnode push'",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, "or remove the folder of space '", "or run 'meshnode folder remove ",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, "name the decimal separator",
     "give the decimal separator with '--decimal .' or '--decimal ,'", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "write the file again as JSON",
     "write the file again with 'meshnode export --format jsonl' or 'meshnode sql --format json'",
     REMEDY_KEEP},
    /* Push and pull. Each binding restates the names of options, which are in backticks. */
    {NULL, "change that by granting it the role pusher", "change that with 'meshnode access grant'",
     REMEDY_KEEP},
    {NULL, "deliver it by pushing it", "deliver it with 'meshnode push'", REMEDY_KEEP},
    {NULL, "check that the path is being shared", "check that 'meshnode share' runs", REMEDY_KEEP},
    {NULL, "clone it without naming a version", "run 'meshnode clone' without --at", REMEDY_KEEP},
    {NULL, "owner to grant it the role pusher",
     "owner to run 'meshnode access grant PATH DEVICE pusher'", REMEDY_KEEP},
    {REMEDY_ANYWHERE, "give it up by deleting the tag ", "give it up with 'meshnode tag PATH ",
     REMEDY_KEEP},
    {NULL, "owner confirms it for the storage as '", "owner runs 'meshnode storage confirm PATH ",
     REMEDY_KEEP},
    {NULL, "a read key needs no writes", "a read key ('meshnode share --read-key') needs no writes",
     REMEDY_KEEP},
    {NULL, "share the path where it was pushed", "run 'meshnode share' where it was pushed",
     REMEDY_KEEP},
    {NULL, "verifying its contents checks the rest", "'meshnode content verify' checks the rest",
     REMEDY_KEEP},
    {REMEDY_ANYWHERE, " for all its members", " --delete'", REMEDY_KEEP},
    {NULL, "`allow_erased`", "--allow-erased", REMEDY_KEEP},
    {NULL, "`approve`", "--approve", REMEDY_KEEP},
    {NULL, "`at`", "--at", REMEDY_KEEP},
    {NULL, "`copy_links`", "--copy-links", REMEDY_KEEP},
    {NULL, "`detach`", "--detach", REMEDY_KEEP},
    {NULL, "`force`", "--force", REMEDY_KEEP},
    {NULL, "`grace`", "--grace", REMEDY_KEEP},
    {NULL, "`merge`", "--merge", REMEDY_KEEP},
    {NULL, "`no_files`", "--no-files", REMEDY_KEEP},
    {NULL, "`offline`", "--offline", REMEDY_KEEP},
    {NULL, "`only`", "--only", REMEDY_KEEP},
    {NULL, "`peers`", "--peer", REMEDY_KEEP},
    {NULL, "`replace_unpulled`", "--replace-unpulled", REMEDY_KEEP},
    {NULL, "`storage`", "--storage", REMEDY_KEEP},
    {NULL, "`to`", "--to", REMEDY_KEEP},
};

static bool remedy_applies(const struct remedy *row, const char *context)
{
    return row->context == NULL
               ? strcmp(context, REMEDY_ANYWHERE) != 0
               : strcmp(row->context, context) == 0 || strcmp(row->context, REMEDY_ANYWHERE) == 0;
}

/* Consumes the fragment at *at and returns its replacement, or returns NULL. */
static const char *remedy_take(const char **at, enum spelling spelling, const char *context)
{
    for (size_t i = 0; i < sizeof remedy_table / sizeof remedy_table[0]; i++) {
        const struct remedy *row = &remedy_table[i];
        if (**at == row->fragment[0] && strncmp(*at, row->fragment, strlen(row->fragment)) == 0 &&
            remedy_applies(row, context)) {
            const char *text = spelling == SPELLING_FLAGS ? row->meshnode : row->python;
            *at += text != NULL ? strlen(row->fragment) : 0;
            return text;
        }
    }
    return NULL;
}

const char *spell_remedies(const char *message, enum spelling spelling, const char *context,
                           char *out, size_t size)
{
    size_t at = 0;
    while (*message != '\0' && at + 1 < size) {
        const char *text = remedy_take(&message, spelling, context);
        if (text == NULL) {
            out[at++] = *message++;
        } else {
            (void)snprintf(out + at, size - at, "%s", text);
            at += strlen(out + at);
        }
    }
    out[at] = '\0';
    return out;
}
