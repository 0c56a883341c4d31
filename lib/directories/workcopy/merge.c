/* SPDX-License-Identifier: Apache-2.0 */
/* Joins three listings, and keeps the state of a pin's conflict between its pull and its push. */
#include "workcopy/merge.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/fs.h"
#include "node/git_run.h"
#include "secure/crypto.h"
#include "workcopy/report.h"

#define MERGE_STAMP_NAME "merged"
enum { MERGE_BASE, MERGE_OURS, MERGE_THEIRS, MERGE_HELD };

struct merge_faults {
    uint64_t count;
    char first[MSY_WC_SHOWN_BYTES];
};

static bool merge_has_bytes(const struct msy_wc_entry *entry)
{
    return entry != NULL && entry->kind != MSY_CONTENT_DIRECTORY;
}

static void merge_blame(struct msy_wc_call *call, const struct msy_wc_entry *entry,
                        struct merge_faults *faults)
{
    msy_wc_report_file(call, entry, MESHSYNC_WORKCOPY_CONFLICT);
    if (faults->count++ == 0) {
        (void)msy_wc_show(entry->path, faults->first);
    }
}

static meshsync_status merge_files(struct msy_wc_call *call, const struct msy_wc_merge *merge,
                                   struct msy_wc_listing *chosen, struct merge_faults *faults)
{
    struct msy_wc_join join = {.listings = {merge->base, merge->ours, merge->theirs, merge->held}};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_wc_join_next(&join)) {
        const struct msy_wc_entry *base = join.at[MERGE_BASE], *ours = join.at[MERGE_OURS];
        const struct msy_wc_entry *theirs = join.at[MERGE_THEIRS];
        const struct msy_wc_entry neither = {.path = join.path, .kind = MSY_CONTENT_FILE};
        const struct msy_wc_entry *entry = msy_wc_entry_equal(theirs, base) ? ours : theirs;
        const bool clashes = !msy_wc_entry_equal(ours, base) && !msy_wc_entry_equal(theirs, base) &&
                             !msy_wc_entry_equal(ours, theirs) &&
                             (merge_has_bytes(ours) || merge_has_bytes(theirs));
        if (clashes && merge->choice == MSY_WC_REFUSE) {
            merge_blame(call, ours != NULL ? ours : theirs, faults);
        } else if (clashes && merge->choice == MSY_WC_TAKE_NEITHER) {
            entry = &neither;
        } else if (clashes && msy_wc_entry_equal(join.at[MERGE_HELD], theirs) ==
                                  (merge->choice == MSY_WC_TAKE_OTHER)) {
            entry = ours;
        }
        status = entry != NULL ? msy_wc_listing_add(call, chosen, entry) : status;
    }
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, chosen) : status;
}

meshsync_status msy_wc_merge_listings(struct msy_wc_call *call, const struct msy_wc_merge *merge,
                                      struct msy_wc_listing *result)
{
    struct msy_wc_listing chosen = {.count = 0};
    struct merge_faults files = {.count = 0}, shapes = {.count = 0};
    char more[32] = "";
    meshsync_status status = merge_files(call, merge, &chosen, &files);
    result->is_file = merge->ours->is_file;
    /* One side may have filled a directory that the other has left empty, or made a file. */
    for (uint32_t i = 0; status == MESHSYNC_OK && files.count == 0 && i < chosen.count; i++) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(&chosen, i, &entry);
        if (merge->choice == MSY_WC_TAKE_NEITHER || !msy_wc_listing_is_parent(&chosen, i)) {
            status = msy_wc_listing_add(call, result, &entry);
        } else if (merge_has_bytes(&entry)) {
            merge_blame(call, &entry, &shapes);
        }
    }
    msy_wc_listing_fini(&chosen);
    if (files.count > 1) {
        (void)snprintf(more, sizeof more, " and %" PRIu64 " more", files.count - 1);
    }
    if (status == MESHSYNC_OK && files.count > 0) {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "'%s' has files that both sides changed ('%s'%s); copy yours elsewhere, "
                        "and pull with `merge` `force` to take theirs",
                        call->shown, files.first, more);
    }
    if (status == MESHSYNC_OK && shapes.count > 0) {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "cannot merge '%s': '%s' is a file on one side and a directory on the "
                        "other; rename it there, or choose one side with `at`",
                        call->shown, shapes.first);
    }
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, result) : status;
}

/* ---- The conflict of a pin ---- */

static meshsync_status merge_read_stage(struct msy_wc_call *call, const char *stage,
                                        struct msy_wc_pin *pin)
{
    struct msy_buf text;
    msy_buf_init(&text, call->alloc, MSY_WC_PIN_BYTES_MAX + 1);
    meshsync_status status =
        msy_git_read_file(call->place.parent, stage, call->place.pin_name, &text, call->error);
    if (status == MESHSYNC_OK) {
        status = msy_wc_pin_parse(msy_buf_bytes(&text), call->shown, pin, call->error);
    }
    msy_buf_fini(&text);
    return status;
}

meshsync_status msy_wc_conflict_read(struct msy_wc_call *call, struct msy_wc_conflict *conflict)
{
    meshsync_status status = merge_read_stage(call, ":2", &conflict->ours);
    status = status == MESHSYNC_OK ? merge_read_stage(call, ":3", &conflict->theirs) : status;
    /* The markers alone do not show where the two sides started. */
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_CONFLICT ||
        (status == MESHSYNC_OK &&
         (strcmp(conflict->ours.version.name, call->pin.version.name) != 0 ||
          strcmp(conflict->theirs.version.name, call->pin.other) != 0))) {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "the pin '%s.mesh' has the markers of a conflict that Git's index lacks; "
                        "restore that with 'git checkout --merge', or choose a version with `at`",
                        call->shown);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = merge_read_stage(call, ":1", &conflict->base);
    if (status == MESHSYNC_E_NOT_FOUND ||
        (status == MESHSYNC_OK && !MSY_WC_SAME_DATA(&conflict->base, &call->pin))) {
        memset(&conflict->base, 0, sizeof conflict->base);
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_E_CONFLICT ? MESHSYNC_OK : status;
}

/* An empty id has no files. */
static meshsync_status merge_read_version(struct msy_wc_call *call, const char *id,
                                          struct msy_wc_listing *listing)
{
    struct msy_wc_version version;
    bool is_exact = false;
    if (id[0] == '\0') {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_wc_version_resolve(call, id, &version);
    if (status == MESHSYNC_E_FORGOTTEN) {
        return msy_fail(call->error, status,
                        "cannot merge '%s' without the pruned version %.21s; choose one side with "
                        "`at`, and add the other's changes by hand",
                        call->shown, id);
    }
    return status == MESHSYNC_OK ? msy_wc_version_files(call, &version, listing, &is_exact)
                                 : status;
}

meshsync_status msy_wc_conflict_base(struct msy_wc_call *call, const struct msy_wc_pin *base,
                                     struct msy_wc_listing *listing)
{
    char ancestor[MSY_WC_ID_BYTES] = "";
    const char *const ids[] = {base->common[0] != '\0' ? base->common : ancestor,
                               base->version.name, base->other};
    if (base->other[0] == '\0') {
        return merge_read_version(call, base->version.name, listing);
    }
    /* Like Git, merge the two bases first. */
    struct msy_wc_listing sides[3] = {{.count = 0}};
    const struct msy_wc_merge merge = {&sides[0], &sides[1], &sides[2], NULL, MSY_WC_TAKE_NEITHER};
    meshsync_status status = msy_wc_ancestor(call, &ids[1], 1, ids[2], ancestor);
    for (size_t i = 0; status == MESHSYNC_OK && i < 3; i++) {
        status = merge_read_version(call, ids[i], &sides[i]);
    }
    status = status == MESHSYNC_OK ? msy_wc_merge_listings(call, &merge, listing) : status;
    for (size_t i = 0; i < 3; i++) {
        msy_wc_listing_fini(&sides[i]);
    }
    return status;
}

/* The file MERGE_STAMP_NAME. A push knows only the markers, because `git add` drops the stages. */
struct merge_stamp {
    uint8_t sides[MESHSYNC_DIGEST_BYTES], base[MESHSYNC_DIGEST_BYTES];
    uint8_t result[MESHSYNC_DIGEST_BYTES];
};

static void merge_hash_names(const struct msy_wc_pin *pin, uint8_t hash[MESHSYNC_DIGEST_BYTES])
{
    const meshsync_bytes parts[] = {msy_key_name(pin->version.name), msy_key_name("\n"),
                                    msy_key_name(pin->other)};
    msy_hash(hash, MESHSYNC_DIGEST_BYTES, parts, sizeof parts / sizeof *parts);
}

meshsync_status msy_wc_conflict_remember(struct msy_wc_call *call,
                                         const struct msy_wc_conflict *conflict,
                                         const uint8_t hash[MESHSYNC_DIGEST_BYTES])
{
    struct merge_stamp stamp;
    merge_hash_names(&call->pin, stamp.sides);
    merge_hash_names(&conflict->base, stamp.base);
    memcpy(stamp.result, hash, sizeof stamp.result);
    const int failure = msy_wc_write_file(call->record.dir_fd, MERGE_STAMP_NAME,
                                          MERGE_STAMP_NAME ".new", msy_bytes(&stamp, sizeof stamp));
    return failure == 0 ? MESHSYNC_OK
                        : msy_fs_fail(call->shown, failure, "recording the merge", call->error);
}

bool msy_wc_conflict_is_merged(struct msy_wc_call *call, const struct msy_wc_conflict *conflict)
{
    const struct msy_wc_state *state = &call->record.state;
    struct merge_stamp saved = {.sides = {0}};
    struct msy_buf bytes;
    msy_buf_init(&bytes, call->alloc, sizeof saved);
    if (msy_wc_read_file(call->record.dir_fd, MERGE_STAMP_NAME, &bytes) == 0 &&
        bytes.len == sizeof saved) {
        memcpy(&saved, bytes.data, sizeof saved);
    }
    msy_buf_fini(&bytes);
    struct merge_stamp wanted = saved;
    merge_hash_names(&call->pin, wanted.sides);
    if (conflict != NULL) {
        merge_hash_names(&conflict->base, wanted.base);
    }
    /* An unfinished push of the merge has replaced the base. */
    if (!msy_wc_has_unfinished_push(call)) {
        memcpy(wanted.result, state->base.hash, sizeof wanted.result);
    }
    return memcmp(&saved, &wanted, sizeof saved) == 0;
}

void msy_wc_conflict_discard(struct msy_wc_call *call)
{
    (void)unlinkat(call->record.dir_fd, MERGE_STAMP_NAME, 0);
}
