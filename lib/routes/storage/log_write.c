/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Uploads envelopes, and merges or compacts the log. An envelope is deleted only after a
 * replacement is durable whose writer had applied it. Of two replacements that are written at once,
 * neither writer has applied the other's, so both remain.
 *
 * A compaction replaces all envelopes with a full one. A merge replaces those from one generation
 * on. Its envelope gets that generation, and builds only on lower ones. Whatever a log holds below
 * any generation thus stays below it, or in a full envelope, which no merge replaces. So
 * simultaneous merges cannot come to build on each other.
 */
#include "storage/log_write.h"

#include "archive/bundle_compress.h"
#include "archive/bundle_envelope.h"
#include "log/log.h"
#include "storage/key_rules.h"
#include "storage/key_supply.h"
#include "storage/log_read.h"
#include "storage/merge_rule.h"

/* A new snapshot skips this many generations. New nodes thus read it after the envelopes of writers
 * that had yet to see it, whose tags they can compute only from the history. Such a writer may have
 * moved that history into a full envelope of its own. */
enum { POST_SNAPSHOT_GENERATIONS = 4096 };

struct log_plan {
    bool replaces;
    size_t first; /* The first envelope of the ledger to replace. 0 makes the new one full. */
};

struct log_post {
    struct msy_storage *storage;
    struct log_plan plan;
    bool has_new_snapshot;
    struct msy_known_envelope known;
    struct msy_log_note note;
    uint8_t proof[MSY_NOTE_PROOF_BYTES];
    struct msy_buf part, encoded, acks, tags;
    meshsync_error *error;
};

static bool post_has_erased(const struct msy_storage *storage,
                            const struct msy_known_envelope *known)
{
    return msy_get_be64(known->erasures) < storage->erasures;
}

bool msy_storage_log_has_erased(const struct msy_storage *storage)
{
    const struct msy_buf *list = &storage->state->ledger.envelopes;
    const struct msy_known_envelope *known = (const void *)list->data;
    bool has = false;
    for (size_t i = 0; i < list->len / sizeof *known; i++) {
        has = has || post_has_erased(storage, &known[i]);
    }
    return has;
}

/* ---- Uploading ---- */

static meshsync_status post_flush(struct log_post *post)
{
    struct msy_known_envelope *known = &post->known;
    char name[MSY_LOG_NAME_BYTES];
    msy_log_name_write(&known->name, name);
    msy_put_be64(known->head_bytes, post->part.len);
    msy_put_be64(known->bytes, msy_get_be64(known->bytes) + post->part.len);
    msy_put_be32(known->name.number,
                 msy_get_be32(known->name.number) + (known->name.is_head != 0 ? 0 : 1));
    const meshsync_status status =
        msy_storage_put(post->storage, name, msy_buf_bytes(&post->part), post->error);
    msy_buf_reset(&post->part);
    return status;
}

static meshsync_status post_bytes(void *user, meshsync_bytes bytes)
{
    struct log_post *post = user;
    meshsync_status status = MESHSYNC_OK;
    for (size_t done = 0; done < bytes.len && status == MESHSYNC_OK;) {
        const size_t space = MSY_LOG_PART_BYTES - post->part.len;
        const size_t n = bytes.len - done < space ? bytes.len - done : space;
        status = n > 0 ? msy_buf_append(&post->part, bytes.data + done, n) : post_flush(post);
        done += n;
    }
    return status;
}

static uint32_t post_generation(const struct msy_known_envelope *known)
{
    return msy_get_be32(known->name.id);
}

static void post_name(struct log_post *post)
{
    const struct msy_buf *list = &post->storage->state->ledger.envelopes;
    const struct msy_known_envelope *known = (const void *)list->data;
    const struct msy_entropy entropy = post->storage->space->node->entropy;
    uint32_t generation = 1;
    for (size_t i = 0; i < list->len / sizeof *known; i++) {
        const uint32_t other = post_generation(&known[i]);
        generation = other < generation ? generation : other < UINT32_MAX ? other + 1 : other;
    }
    if (post->has_new_snapshot && generation < UINT32_MAX / 2) {
        generation += POST_SNAPSHOT_GENERATIONS;
    }
    entropy.fill(entropy.user, post->known.name.id, sizeof post->known.name.id);
    msy_put_be32(post->known.name.id,
                 post->plan.first > 0 ? post_generation(&known[post->plan.first]) : generation);
    msy_put_be64(post->known.erasures, post->storage->erasures);
    post->known.flags = MSY_KNOWN_APPLIED | MSY_KNOWN_SETTLED |
                        (msy_log_note_is_plain(&post->note) ? MSY_KNOWN_PLAIN : 0);
}

static meshsync_status post_describe(struct log_post *post)
{
    const struct msy_storage_state *state = post->storage->state;
    const struct msy_storage_ledger *ledger = &state->ledger;
    const struct msy_relay_view *view = &state->view;
    const uint8_t *self = post->storage->space->node->id;
    const struct msy_party *party = msy_audience_find(&state->audience, self);
    struct msy_note *changes = &post->note.changes;
    size_t start = msy_buf_begin(&post->acks);
    (void)msy_buf_append(&post->acks, ledger->acks.data,
                         post->plan.replaces ? ledger->acks.len : 0);
    if (party != NULL && party->may_write &&
        msy_get_be64(ledger->at.erased) > msy_storage_log_acked(ledger, self)) {
        (void)msy_buf_append(&post->acks, self, 32);
        (void)msy_buf_append(&post->acks, ledger->at.erased, sizeof ledger->at.erased);
    }
    if (post->storage->may_delete &&
        msy_get_be64(ledger->at.swept) > msy_storage_log_swept(ledger)) {
        struct msy_erasure_ack swept = {.device = {0}};
        memcpy(swept.erasures, ledger->at.swept, sizeof swept.erasures);
        (void)msy_buf_append(&post->acks, &swept, sizeof swept);
    }
    meshsync_status status = msy_buf_end(&post->acks, start);
    start = msy_buf_begin(&post->tags);
    if (msy_note_requests(msy_buf_bytes(&view->tags)) != msy_get_be64(ledger->at.requests)) {
        (void)msy_buf_append(&post->tags, view->tags.data, view->tags.len);
    }
    for (size_t at = 0; at < ledger->wanted.len; at += MSY_NOTE_TAG_BYTES) {
        (void)msy_buf_append(&post->tags, ledger->wanted.data + at, MSY_TAG_ID_BYTES);
        (void)msy_buf_append_u8(&post->tags, MSY_NOTE_TAG_ANSWERED);
    }
    status = status == MESHSYNC_OK ? msy_buf_end(&post->tags, start) : status;
    msy_sender_proof(state->row.discovery, self, post->proof);
    post->note.proof = post->proof;
    post->note.acks = msy_buf_bytes(&post->acks);
    changes->tags = msy_buf_bytes(&post->tags);
    changes->erasures = view->erasures;
    changes->seals = view->seals;
    if (status == MESHSYNC_OK) {
        status = post->plan.replaces ? msy_storage_log_base(post->storage, post->plan.first,
                                                            &changes->base, post->error)
                                     : msy_vector_copy(&changes->base, &ledger->held.news);
    }
    status = status == MESHSYNC_OK
                 ? msy_ledger_lacks(&changes->base, view->log, &view->tips, &changes->news)
                 : status;
    return status == MESHSYNC_OK ? msy_log_note_write(&post->note, &post->encoded) : status;
}

static meshsync_status post_upload(struct log_post *post, bool has_seals)
{
    struct msy_storage *storage = post->storage;
    struct msy_storage_state *state = storage->state;
    const struct msy_note *changes = &post->note.changes;
    const struct msy_parcel_plan plan = {
        .excerpt = {state->view.log.txn, state->view.log.space, &changes->base, &changes->news,
                    msy_buf_bytes(&state->ledger.wanted), has_seals},
        .recipients = msy_bytes(state->write_public, sizeof state->write_public),
        .note = msy_buf_bytes(&post->encoded),
        .signs_preface = true,
        .io = {.write = post_bytes, .user = post},
        .level = msy_bundle_level(storage->space->node->options.compression)};
    meshsync_bundle_info info;
    bool follows = false;
    post_name(post);
    meshsync_status status = msy_storage_identify(storage, post->error);
    status = status == MESHSYNC_OK
                 ? msy_parcel_write(storage->space, state->envelope, &plan, &info, post->error)
                 : status;
    post->known.name.is_head = 1;
    status = status == MESHSYNC_OK ? post_flush(post) : status;
    status = status == MESHSYNC_OK
                 ? msy_buf_append(&state->ledger.envelopes, &post->known, sizeof post->known)
                 : status;
    storage->sent += status == MESHSYNC_OK ? 1 : 0;
    return status == MESHSYNC_OK
               ? msy_storage_log_count(storage, storage->space->node->id, &post->note, &follows)
               : status;
}

static meshsync_status post_send(struct msy_storage *storage, struct log_plan plan,
                                 meshsync_error *error)
{
    const struct msy_storage_state *state = storage->state;
    const bool has_seals = state->view.seals != 0 && state->view.seals != state->ledger.held.seals;
    struct log_post post = {
        .storage = storage, .plan = plan, .has_new_snapshot = has_seals, .error = error};
    struct msy_buf *const buffers[] = {&post.part, &post.encoded, &post.acks, &post.tags, NULL};
    msy_note_init(&post.note.changes, storage->alloc);
    for (size_t i = 0; buffers[i] != NULL; i++) {
        msy_buf_init(buffers[i], storage->alloc, MSY_LOG_PART_BYTES);
    }
    meshsync_status status = post_describe(&post);
    if (status == MESHSYNC_OK &&
        (post.note.changes.news.count > 0 || has_seals || post.acks.len > 0 || post.tags.len > 0)) {
        status = post_upload(&post, plan.replaces || has_seals);
    }
    for (size_t i = 0; buffers[i] != NULL; i++) {
        msy_buf_fini(buffers[i]);
    }
    msy_note_fini(&post.note.changes);
    return status;
}

/* ---- Compacting ---- */

/* While the log is usable, a complete envelope that is not applied is from a device without access.
 * An unfinished one may be a full envelope on its way, unless its writer has lost its access. */
static bool post_replaces(const struct msy_storage *storage, const struct msy_known_envelope *known)
{
    return (known->flags & MSY_KNOWN_APPLIED) != 0 ||
           (known->name.is_head != 0 && (post_has_erased(storage, known) ||
                                         ((known->flags & MSY_KNOWN_SPENT) != 0 &&
                                          msy_storage_has_flag(storage, MESHSYNC_STORAGE_REPAIR))));
}

/* Returns the first envelope that a merge should replace, or 0 if no merge is possible. */
static size_t post_find_merge(const struct msy_storage *storage)
{
    const struct msy_buf *list = &storage->state->ledger.envelopes;
    const struct msy_known_envelope *known = (const void *)list->data;
    struct msy_merge_search search = {.count = 0};
    size_t first = 0;
    for (size_t i = list->len / sizeof *known - 1; i > 0; i--) {
        if (!post_replaces(storage, &known[i])) {
            continue;
        }
        if ((known[i].flags & MSY_KNOWN_PLAIN) == 0 ||
            post_generation(&known[i - 1]) > post_generation(&known[i])) {
            break; /* The list is unsorted only if the read after an upload has failed. */
        }
        msy_merge_search_add(&search, msy_get_be64(known[i].bytes),
                             post_generation(&known[i - 1]) < post_generation(&known[i]));
        first = search.count == search.added ? i : first;
    }
    return first;
}

/* True if a full envelope of this node would bring back the history that another member has
 * compacted. A failure only costs such an envelope. */
static bool post_has_sealed_history(const struct msy_relay_view *view)
{
    struct msy_watermark watermark;
    return view->seals != 0 &&
           msy_watermark_read(view->log.txn, view->log.space, &watermark) == MESHSYNC_OK &&
           watermark.past == 0;
}

static struct log_plan post_plan(const struct msy_storage *storage)
{
    const struct msy_buf *list = &storage->state->ledger.envelopes;
    const struct msy_known_envelope *known = (const void *)list->data;
    uint64_t total = 0, largest = 0, count = 0;
    bool has_undeleted = false;
    for (size_t i = 0; i < list->len / sizeof *known; i++) {
        const uint64_t bytes = msy_get_be64(known[i].bytes);
        has_undeleted = has_undeleted || (known[i].flags & MSY_KNOWN_REPLACED) != 0;
        if ((known[i].flags & MSY_KNOWN_REPLACED) != 0 || !post_replaces(storage, &known[i])) {
            continue;
        }
        if ((known[i].flags & MSY_KNOWN_DAMAGED) != 0 || post_has_erased(storage, &known[i])) {
            return (struct log_plan){.replaces = true};
        }
        total += bytes;
        largest = bytes > largest ? bytes : largest;
        count += 1;
    }
    if (count < MSY_MERGE_DUE_OBJECTS ||
        (total / 2 > largest && !post_has_sealed_history(&storage->state->view))) {
        return (struct log_plan){.replaces = count >= MSY_MERGE_DUE_OBJECTS};
    }
    /* With credentials that cannot delete, each merge would only add to the log. */
    return has_undeleted ? (struct log_plan){.replaces = false}
                         : (struct log_plan){.replaces = true, .first = post_find_merge(storage)};
}

/* A tag that the replica is still trying to compute may turn out to need the log's history too. */
static bool post_lacks_tags(const struct msy_relay_view *view)
{
    return view->tags.len > 0 || msy_tag_any_awaited(view->log.txn, view->log.space);
}

/* Without such an envelope, the log would look whole, and a prune would delete its files too. */
static meshsync_status post_check_needed(const struct msy_storage *storage, meshsync_error *error)
{
    const struct msy_buf *list = &storage->state->ledger.envelopes;
    const struct msy_known_envelope *known = (const void *)list->data;
    char name[MSY_LOG_NAME_BYTES];
    for (size_t i = 0; i < list->len / sizeof *known; i++) {
        if ((known[i].flags & MSY_KNOWN_NEEDED) != 0) {
            msy_log_name_write(&known[i].name, name);
            return msy_fail_because(error, MESHSYNC_E_STATE, MESHSYNC_REASON_ONLY_COPY,
                                    "the storage's object %s may have changes that this node "
                                    "lacks; let the other members sync, and repair on the last "
                                    "writer; to give those changes up, move that object and its "
                                    "spare away",
                                    name);
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status post_may_compact(const struct msy_storage *storage, meshsync_error *error)
{
    const struct msy_storage_state *state = storage->state;
    const meshsync_status unusable = state->unusable.status;
    if (unusable != MESHSYNC_OK && (unusable != MESHSYNC_E_STORE_CORRUPT ||
                                    !msy_storage_has_flag(storage, MESHSYNC_STORAGE_REPAIR))) {
        return msy_fail_from(error, unusable, &state->unusable, "%s", state->unusable.message);
    }
    if (!storage->may_delete || !msy_keys_trusts(state, storage->space->node->id)) {
        return msy_fail(
            error, MESHSYNC_E_REFUSED,
            "only a confirmed member with the delete right can replace the storage's log");
    }
    return !post_lacks_tags(&state->view)
               ? post_check_needed(storage, error)
               : msy_fail(error, MESHSYNC_E_STATE,
                          "this node lacks the data of a tag; replace the "
                          "storage's log on another member");
}

/* Deletes part 0 first. If the deletion is interrupted, readers then see that the rest is garbage,
 * and not a damaged envelope. */
static meshsync_status post_delete(struct msy_storage *storage, const struct msy_log_name *last,
                                   meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i <= msy_get_be32(last->number) && status == MESHSYNC_OK; i++) {
        struct msy_log_name name = *last;
        char text[MSY_LOG_NAME_BYTES];
        name.is_head = last->is_head != 0 && i == msy_get_be32(last->number);
        msy_put_be32(name.number, i);
        msy_log_name_write(&name, text);
        status = msy_storage_delete(storage, text, error);
    }
    return status;
}

static meshsync_status post_delete_replaced(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_buf *list = &storage->state->ledger.envelopes;
    struct msy_known_envelope *known = (void *)list->data;
    meshsync_status status = MESHSYNC_OK;
    size_t kept = 0;
    for (size_t i = 0; i < list->len / sizeof *known; i++) {
        if (status != MESHSYNC_OK || (known[i].flags & MSY_KNOWN_REPLACED) == 0 ||
            (status = post_delete(storage, &known[i].name, error)) != MESHSYNC_OK) {
            known[kept++] = known[i];
        }
    }
    list->len = kept * sizeof *known;
    return status;
}

/* A member that can open none of the log would upload its whole history, under an old key and with
 * the values that were erased since. A guest has only its join to upload. */
static bool post_is_locked_out(const struct msy_storage *storage)
{
    const struct msy_storage_state *state = storage->state;
    return state->unusable.status == MESHSYNC_E_REFUSED && state->ledger.held.news.count == 0 &&
           msy_keys_trusts(state, storage->space->node->id);
}

meshsync_status msy_storage_log_write(struct msy_storage *storage, meshsync_error *error)
{
    MSY_ASSERT(storage->state->has_read && storage->may_write);
    MSY_ASSERT(storage->state->view.log.txn != NULL && storage->write_key != NULL);
    struct msy_storage_state *state = storage->state;
    if (post_is_locked_out(storage)) {
        return msy_fail_from(error, MESHSYNC_E_REFUSED, &state->unusable, "%s",
                             state->unusable.message);
    }
    const size_t count = state->ledger.envelopes.len / sizeof(struct msy_known_envelope);
    const bool was_asked =
        msy_storage_has_flag(storage, MESHSYNC_STORAGE_COMPACT | MESHSYNC_STORAGE_REPAIR);
    const bool is_asked = was_asked && !state->has_compacted;
    const struct log_plan plan =
        post_may_compact(storage, NULL) != MESHSYNC_OK ? (struct log_plan){.replaces = false}
        : is_asked || state->wants_compaction          ? (struct log_plan){.replaces = true}
                                                       : post_plan(storage);
    const bool compacts = plan.replaces;
    meshsync_status status = post_send(storage, plan, error);
    if (status != MESHSYNC_OK || (is_asked && !compacts)) {
        return status != MESHSYNC_OK ? status : post_may_compact(storage, error);
    }
    struct msy_known_envelope *known = (void *)state->ledger.envelopes.data;
    /* The replacement is durable and in the ledger. A space without changes needs none, and neither
     * do envelopes that only repeat earlier ones. */
    MSY_ASSERT(!compacts || state->ledger.envelopes.len > count * sizeof *known ||
               state->view.tips.count == 0 || plan.first > 0);
    for (size_t i = plan.first; compacts && i < count; i++) {
        known[i].flags |=
            post_replaces(storage, &known[i]) ? MSY_KNOWN_REPLACED | MSY_KNOWN_SETTLED : 0;
    }
    state->wants_compaction = false;
    state->has_compacted = state->has_compacted || (compacts && plan.first == 0);
    /* A new node cannot compute a simultaneous tag from a snapshot, but only from the replaced
     * envelopes. They therefore stay until the read after this upload has found no such tag. */
    if (!(compacts && state->view.seals != 0 && state->uploads > 0) &&
        !post_lacks_tags(&state->view)) {
        status = post_delete_replaced(storage, error);
    }
    status = status == MESHSYNC_OK && compacts ? msy_keys_compact(storage, error) : status;
    /* A failure to delete matters only if the caller asked for it, or if erased data remains.
     * Credentials without the right to delete are thus enough for syncing. */
    return was_asked || status == MESHSYNC_E_CANCELLED || msy_storage_log_has_erased(storage)
               ? status
               : MESHSYNC_OK;
}
