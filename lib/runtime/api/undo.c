/* SPDX-License-Identifier: Apache-2.0 */
/* Selects the changes to undo, and reverts them in one or more ordinary commits. */
#include "api/undo.h"

#include <meshsync/sync.h>
#include <meshsync/write.h>

#include <stdio.h>
#include <string.h>

#include "api/check_arguments.h"
#include "api/undo_captured.h"
#include "base/callback_wrappers.h"
#include "base/internal_collections.h"
#include "node/files_hooks.h"
#include "undo/undo.h"

/* UNDO_TRIES_MAX is the maximum number of consecutive retries after conflicts with other writers.
 * UNDO_NOTE_BYTES_MAX is the maximum size of the description of the undo that is stored in each
 * commit's metadata. */
enum { UNDO_TRIES_MAX = 64, UNDO_NOTE_BYTES_MAX = 2048 };

struct undo_run {
    meshsync_space *space;
    meshsync_undo_selection selection;
    const struct msy_undo_hooks *hooks;
    bool extended;       /* True once this pass has made the writes of hooks->extend. */
    uint64_t extensions; /* What they reverted. */
    struct msy_undo_filter choice;
    struct msy_key_chain keys; /* Of selection.device. */
    struct msy_cut cut; /* The version given by the field selection.to, as a set of changes. */
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    struct msy_undo undo;
    meshsync_undo_report report;
    char note[UNDO_NOTE_BYTES_MAX];
    size_t note_len;
    bool guarded;            /* True if a collection has a delete guard and the caller has not
                                overridden it with selection.mass. */
    bool counting;           /* True during the dry run that counts deletions, in which nothing is
                                committed. */
    bool cancelled;          /* True if the progress callback cancelled the call. */
    struct msy_buf removals; /* The deletions that the undo would make, as found by a dry run. */
    struct msy_buf changed;  /* The collections that the undo writes. */
};

/* Reports progress. Returns true if the application cancels the undo. */
static bool undo_cancelled(void *user)
{
    struct undo_run *run = (struct undo_run *)user;
    if (run->selection.progress != NULL && !run->cancelled) {
        const uint64_t passes = run->guarded && run->selection.dry_run == 0 ? 2 : 1;
        const uint64_t permille = run->undo.visited * 1000 / (run->undo.ops * passes + 1);
        run->cancelled = msy_call_progress(run->selection.progress, run->selection.user,
                                           (uint32_t)(permille < 999 ? permille : 999)) != 0;
    }
    return run->cancelled;
}

/* ---- The selection ---- */

/* Appends `word` and `text` to the description of the undo. Does nothing if `text` is NULL, too
 * long or not UTF-8. */
static void undo_note_add(struct undo_run *run, const char *word, const char *text)
{
    const size_t capacity = sizeof run->note - run->note_len;
    if (text != NULL) {
        const int len = snprintf(run->note + run->note_len, capacity, "%s%s %s",
                                 run->note_len > 0 ? " " : "", word, text);
        if (len > 0 && (size_t)len < capacity && msy_utf8_valid(msy_key_name(text))) {
            run->note_len += (size_t)len;
        }
        run->note[run->note_len] = '\0';
    }
}

static void undo_note_selection(struct undo_run *run)
{
    const meshsync_undo_selection *selection = &run->selection;
    char device[2 * MESHSYNC_NODE_ID_BYTES + 1];
    char prefix[2 * MESHSYNC_PATH_BYTES_MAX + 1];
    undo_note_add(run, "commit", selection->commit);
    undo_note_add(run, "load", selection->load);
    undo_note_add(run, "to", selection->to);
    if (selection->device != NULL) {
        meshsync_hex_format(selection->device, MESHSYNC_NODE_ID_BYTES, device);
        undo_note_add(run, "by", device);
    }
    undo_note_add(run, "since", selection->since);
    undo_note_add(run, "until", selection->until);
    undo_note_add(run, "collection", selection->collection);
    if (selection->prefix.len > 0 && selection->prefix.len <= MESHSYNC_PATH_BYTES_MAX) {
        const bool text = msy_utf8_valid(selection->prefix) &&
                          memchr(selection->prefix.data, '\0', selection->prefix.len) == NULL;
        if (text) {
            memcpy(prefix, selection->prefix.data, selection->prefix.len);
            prefix[selection->prefix.len] = '\0';
        } else {
            meshsync_hex_format(selection->prefix.data, selection->prefix.len, prefix);
        }
        undo_note_add(run, text ? "prefix" : "prefix-hex", prefix);
    }
}

static meshsync_status undo_time(const char *text, const char *what, uint64_t *ms,
                                 meshsync_error *error)
{
    return text == NULL || msy_resolve_parse_time(text, ms)
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "%s: \"%.64s\" is not a time such as 2026-07-01T12:00Z", what, text);
}

static meshsync_status undo_parse_commit(struct undo_run *run, meshsync_error *error)
{
    const meshsync_undo_selection *selection = &run->selection;
    meshsync_token token;
    if (selection->to != NULL || selection->device != NULL || selection->since != NULL ||
        selection->until != NULL || selection->load != NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "commit cannot be combined with to, device, since, until or load");
    }
    if (meshsync_token_parse(selection->commit, &token, NULL) != MESHSYNC_OK || token.len == 0 ||
        msy_token_read(&token, run->tips, &run->choice.commits_count) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "\"%.64s\" is not the version token of a commit; to revert to a version or "
                        "a time, pass it as \"to\"",
                        selection->commit);
    }
    run->choice.commits = run->tips;
    return MESHSYNC_OK;
}

static meshsync_status undo_check_collection(const char *name, meshsync_error *error)
{
    const struct msy_collection_traits *traits = msy_collection_traits(msy_key_name(name));
    if (traits->undoable == MSY_UNDOABLE_NEVER) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the internal collection \"%s\" cannot be undone; %s", name,
                        traits->remedy);
    }
    return msy_check_name(name, "collection name", error);
}

static meshsync_status undo_check(struct undo_run *run, meshsync_error *error)
{
    const meshsync_undo_selection *selection = &run->selection;
    struct msy_undo_filter *choice = &run->choice;
    meshsync_status status = MESHSYNC_OK;
    if (selection->reserved != 0) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "selection: reserved is %d, not 0",
                        (int)selection->reserved);
    }
    if (selection->mass > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "selection: mass is %llu, not 0 or 1",
                        (unsigned long long)selection->mass);
    }
    if (selection->commit == NULL && selection->to == NULL && selection->device == NULL &&
        selection->since == NULL && selection->load == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "nothing is selected: give a commit, a version to revert to, a device, "
                        "a time or a load");
    }
    choice->until_ms = UINT64_MAX;
    choice->device = selection->device;
    if (selection->collection != NULL) {
        status = undo_check_collection(selection->collection, error);
        choice->collection = msy_key_name(selection->collection);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_bytes(selection->prefix, "prefix", error);
        choice->prefix = selection->prefix;
    }
    if (status == MESHSYNC_OK) {
        status = undo_time(selection->since, "since", &choice->since_ms, error);
    }
    if (status == MESHSYNC_OK) {
        status = undo_time(selection->until, "until", &choice->until_ms, error);
    }
    if (status == MESHSYNC_OK && selection->load != NULL) {
        status = msy_check_load_id(selection->load, error);
        choice->load = msy_key_name(selection->load);
    }
    if (status == MESHSYNC_OK && choice->since_ms > choice->until_ms) {
        return msy_fail(error, MESHSYNC_E_INVALID, "since is later than until: swap them");
    }
    return status == MESHSYNC_OK && selection->commit != NULL ? undo_parse_commit(run, error)
                                                              : status;
}

static meshsync_status undo_find_guard(struct undo_run *run, struct msy_store_txn *txn)
{
    struct msy_policy policy = {.name = ""};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && !run->guarded && run->selection.mass == 0) {
        char after[sizeof policy.name];
        memcpy(after, policy.name, sizeof after);
        status = msy_policy_next(txn, msy_space_in(txn, run->space->number), msy_key_name(after),
                                 &policy);
        run->guarded = status == MESHSYNC_OK && policy.guard.keys > 0;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status undo_choose(struct undo_run *run, meshsync_error *error)
{
    meshsync_space *space = run->space;
    struct msy_store_txn *txn = NULL;
    meshsync_error inner;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_check_inner(&inner);
    run->undo.space = msy_space_in(txn, space->number);
    if (run->selection.since != NULL) {
        status = msy_resolve_check_bound(txn, run->undo.space, run->choice.since_ms,
                                         run->selection.device == NULL, &inner);
    }
    if (status == MESHSYNC_OK && run->selection.until != NULL) {
        status = msy_resolve_check_bound(txn, run->undo.space, run->choice.until_ms, true, &inner);
    }
    if (status == MESHSYNC_OK && run->selection.to != NULL) {
        run->choice.cut = &run->cut;
        status = msy_resolve_version(txn, run->undo.space, run->selection.to, &run->cut, &inner);
    }
    if (status == MESHSYNC_OK && run->selection.device != NULL) {
        status = msy_device_keys_in(space->node, txn, run->undo.space, run->selection.device,
                                    MSY_KEYS_FROM_CURRENT, &run->keys);
        run->choice.keys = msy_bytes(run->keys.keys, run->keys.count * sizeof run->keys.keys[0]);
    }
    if (status == MESHSYNC_OK) {
        status = msy_undo_select(&run->undo, txn, &run->choice, &inner);
    }
    if (status == MESHSYNC_OK) {
        status = undo_find_guard(run, txn);
    }
    msy_node_end_read(txn);
    return msy_check_forward(status, &inner, "selecting changes", error);
}

/* ---- Steps ---- */

static meshsync_status undo_fill(struct undo_run *run, meshsync_txn *txn, meshsync_error *error)
{
    struct msy_store_txn *read = NULL;
    meshsync_error inner;
    meshsync_status status = msy_node_begin_read(run->space->node, &read, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_check_inner(&inner);
    status = msy_space_in(read, run->space->number) == run->undo.space
                 ? msy_undo_step(&run->undo, read, &txn->work.request)
                 : msy_fail(&inner, MESHSYNC_E_FORGOTTEN,
                            "this node installed a snapshot meanwhile, so it no longer has the "
                            "history: run the undo on a node that keeps more history");
    msy_node_end_read(read);
    return msy_check_forward(status, &inner, "computing the undo", error);
}

static meshsync_status undo_explain(const struct undo_run *run, meshsync_txn *txn,
                                    meshsync_error *error)
{
    const meshsync_note note = {MSY_UNDO_NOTE, run->note};
    const meshsync_lineage lineage = {
        .size = sizeof lineage, .why = run->selection.why, .notes = &note, .notes_count = 1};
    return msy_txn_explain(txn, &lineage, error);
}

static uint64_t undo_count_missing(const struct undo_run *run, const struct msy_request *request)
{
    struct msy_intent intent;
    uint64_t count = 0;
    for (size_t at = 0; msy_request_next(request, &at, &intent);) {
        if (intent.collection.len > 0 && intent.payload.len > 0) {
            count += msy_files_hooks.lacks(run->space, intent.payload) ? 1 : 0;
        }
    }
    return count;
}

static bool undo_includes(const void *user, uint64_t lsn)
{
    const struct msy_undo *undo = (const struct msy_undo *)user;
    return undo->pinned != NULL ? lsn > undo->last
                                : (msy_undo_flags(undo, lsn) & MSY_UNDO_SELECTED) != 0;
}

/* Computes and commits the next part of the undo. Sets *more to true if there may be more to do.
 * Returns E_CONFLICT if another writer changed the data in the meantime. */
static meshsync_status undo_step(struct undo_run *run, bool *more, meshsync_error *error)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = msy_txn_begin(run->space, &txn, error);
    *more = false;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = undo_fill(run, txn, error);
    const struct msy_undone undone = {run->space, &run->selection, undo_includes, &run->undo};
    const bool extends = run->hooks != NULL && !run->extended &&
                         run->undo.place == run->undo.places_count &&
                         txn->work.request.intents_count < MESHSYNC_TXN_OPS_MAX / 2 &&
                         txn->work.request.bytes.len < MESHSYNC_TXN_BYTES_MAX / 4;
    if (status == MESHSYNC_OK && extends) {
        run->extensions = 0;
        status = run->hooks->extend(&undone, txn, &run->extensions, error);
    }
    if (status == MESHSYNC_OK) {
        status = undo_explain(run, txn, error);
    }
    if (status == MESHSYNC_OK && txn->work.request.intents_count > 0 && undo_cancelled(run)) {
        status = MESHSYNC_E_CANCELLED;
    }
    if (status == MESHSYNC_OK &&
        msy_captured_note(&run->changed, &txn->work.request) != MESHSYNC_OK) {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    *more = txn->work.request.intents_count > 0;
    const uint64_t missing =
        status == MESHSYNC_OK ? undo_count_missing(run, &txn->work.request) : 0;
    if (status != MESHSYNC_OK || !*more || run->counting) {
        msy_txn_end(txn);
    } else {
        if (run->report.commits == 0) { /* Attach the list of all deletions to the first commit, so
                                           that the delete guard checks the undo as a whole. */
            txn->work.request.removals = msy_buf_bytes(&run->removals);
        }
        status =
            meshsync_txn_commit((meshsync_txn *)txn->handle, NULL, &run->report.version, error);
        run->report.commits += status == MESHSYNC_OK ? 1 : 0;
    }
    if (status == MESHSYNC_OK) {
        msy_undo_done(&run->undo);
        run->extended |= extends;
        run->report.files_missing += missing;
    }
    return status;
}

static meshsync_status undo_steps(struct undo_run *run, meshsync_error *error)
{
    uint32_t tries = 0;
    bool more = true;
    while (more) {
        meshsync_status status = undo_step(run, &more, error);
        tries = status == MESHSYNC_E_CONFLICT ? tries + 1 : 0;
        if (status == MESHSYNC_E_CONFLICT && tries < UNDO_TRIES_MAX) {
            msy_undo_retry(&run->undo);
            more = true;
        } else if (status == MESHSYNC_E_REFUSED && run->undo.path_len > 0) {
            /* The undo was refused. The cause may be the control record that describes the undo,
             * which only a device with the delete right may write. Retry without that record. */
            run->undo.path_len = 0;
            msy_undo_retry(&run->undo);
            more = true;
        } else if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

/* Checks whether the undo's deletions would trigger a delete guard. Writes nothing. */
static meshsync_status undo_check_guard(struct undo_run *run, meshsync_error *error)
{
    struct msy_answer answer;
    meshsync_txn *txn = NULL;
    meshsync_status status = msy_txn_begin(run->space, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    txn->work.ack = MESHSYNC_ACK_DURABLE;
    txn->work.request.dry_run = true;
    txn->work.request.removals = msy_buf_bytes(&run->removals);
    msy_txn_prepare(txn);
    status = msy_writer_call(&run->space->node->writer, &txn->work, &answer);
    return msy_check_forward(status, &answer.error, "the delete guard", error);
}

static meshsync_status undo_passes(struct undo_run *run, meshsync_error *error)
{
    const bool dry_run = run->selection.dry_run != 0;
    run->counting = dry_run || run->guarded;
    meshsync_status status = undo_steps(run, error);
    if (status != MESHSYNC_OK || !run->guarded) {
        return status;
    }
    status = msy_buf_append(&run->removals, run->undo.removals.data, run->undo.removals.len);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "out of memory");
    }
    if (dry_run) {
        return run->removals.len > 0 ? undo_check_guard(run, error) : MESHSYNC_OK;
    }
    run->counting = run->extended = false;
    run->report.files_missing = 0;
    msy_undo_restart(&run->undo);
    return undo_steps(run, error);
}

static meshsync_status undo_all(struct undo_run *run, meshsync_error *error)
{
    const struct msy_undo_report *told = &run->undo.report;
    meshsync_status status = undo_choose(run, error);
    if (status == MESHSYNC_OK) {
        undo_note_selection(run);
        status = undo_passes(run, error);
    }
    const struct msy_undone undone = {run->space, &run->selection, undo_includes, &run->undo};
    if (status == MESHSYNC_OK) {
        status = msy_captured_warn(&undone, &run->undo, &run->changed, &run->report, error);
    }
    if (status == MESHSYNC_OK && run->hooks != NULL && !run->cancelled &&
        run->selection.dry_run == 0) {
        status = run->hooks->finish(&undone, error);
    }
    if (run->cancelled) {
        status = msy_fail(error, MESHSYNC_E_CANCELLED,
                          "the undo was cancelled after %llu commits; repeat it to complete it",
                          (unsigned long long)run->report.commits);
    }
    const uint64_t columns = run->extended ? run->extensions : 0;
    run->report.changes = told->changes + columns;
    run->report.changed = told->changed + columns;
    run->report.restored = told->restored + columns;
    run->report.left = told->left;
    run->report.lost = told->lost;
    run->report.added = told->added;
    return status;
}

static meshsync_status undo_run(struct undo_run *run, meshsync_undo_report *report,
                                meshsync_error *error)
{
    meshsync_node *node = run->space->node;
    meshsync_status status = msy_check_enter(node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_undo_init(&run->undo, &node->alloc, run->space->number);
    msy_cut_init(&run->cut, &node->alloc);
    msy_buf_init(&run->removals, &node->alloc, run->undo.removals.max);
    msy_buf_init(&run->changed, &node->alloc, 2 * run->undo.removals.max);
    run->undo.now_ms = msy_node_unix_ms(node);
    run->undo.cancelled = undo_cancelled;
    run->undo.user = run;
    run->undo.rows = run->hooks != NULL ? run->hooks->rows : NULL;
    run->undo.rows_user = run->space;
    status = undo_all(run, error);
    if (run->report.warning[0] != '\0' && report == NULL) {
        msy_log_write(&node->log, MSY_LOG_WARN, "api", "%s", run->report.warning);
    }
    msy_buf_fini(&run->changed);
    msy_buf_fini(&run->removals);
    msy_cut_fini(&run->cut);
    msy_undo_fini(&run->undo);
    msy_progress_leave(&node->progress);
    if (report != NULL && (status == MESHSYNC_OK || run->report.commits > 0)) {
        meshsync_status told =
            msy_check_write_sized(report, &run->report, sizeof run->report, "report",
                                  status == MESHSYNC_OK ? error : NULL);
        status = status == MESHSYNC_OK ? told : status;
    }
    return status;
}

meshsync_status msy_api_undo(meshsync_space *space, const meshsync_undo_selection *selection,
                             const struct msy_undo_hooks *hooks, meshsync_undo_report *report,
                             meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(selection, "selection", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_result(report, "report", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct undo_run *run = (struct undo_run *)msy_new(&space->node->alloc, sizeof *run);
    if (run == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    run->space = space;
    run->hooks = hooks;
    run->selection.size = sizeof run->selection;
    run->report.size = sizeof run->report;
    status =
        msy_check_read_sized(selection, &run->selection, sizeof run->selection, "selection", error);
    if (status == MESHSYNC_OK) {
        status = undo_check(run, error);
    }
    if (status == MESHSYNC_OK) {
        status = undo_run(run, report, error);
    }
    msy_free(&space->node->alloc, run, sizeof *run);
    return status;
}
