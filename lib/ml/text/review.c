/* SPDX-License-Identifier: Apache-2.0 */
/* A head is an edit that no other edit of the text had seen. Fields can merge wrongly only if there
 * are several heads. The log still has the text of each head, and of their common base. */
#include "ml/text/review.h"

#include <meshsync/version.h>
#include <string.h>

#include "ml/text/compare.h"

enum { REVIEW_EDITS_MAX = 256, REVIEW_HEADS_MAX = 8 };

struct review {
    const struct msy_sequence *sequence;
    struct msy_ml_arena *arena;
    meshsync_ancestor edits[REVIEW_EDITS_MAX]; /* Newest first. */
    uint64_t hlcs[REVIEW_EDITS_MAX];
    size_t heads[REVIEW_HEADS_MAX]; /* Indexes of edits, in the order of their timestamps. */
    size_t count, heads_count;
};

/* Returns E_END if one device made all edits. */
static meshsync_status review_list(struct review *review)
{
    const struct msy_sequence *sequence = review->sequence;
    const meshsync_path path = {&sequence->key, 1};
    meshsync_history *history = NULL;
    uint8_t device[MESHSYNC_NODE_ID_BYTES] = {0};
    bool several = false;
    /* An earlier version has no LSN. It shares the current conflict if it has the current text. */
    const uint64_t last = sequence->basis.lsn != 0 ? sequence->basis.lsn : UINT64_MAX;
    meshsync_status status = meshsync_history_open(sequence->basis.space, sequence->collection,
                                                   &path, &history, sequence->error);
    while (status == MESHSYNC_OK && review->count < REVIEW_EDITS_MAX) {
        meshsync_history_change change = {.size = sizeof change};
        status = meshsync_history_next(history, &change, sequence->error);
        if (status != MESHSYNC_OK || change.excluded != 0 || change.lsn > last) {
            continue;
        }
        if (review->count > 0 && review->edits[0].lsn - change.lsn > MESHSYNC_ANCESTRY_MAX) {
            break;
        }
        several |= review->count > 0 && memcmp(device, change.device, sizeof device) != 0;
        memcpy(device, change.device, sizeof device);
        review->hlcs[review->count] = change.hlc;
        review->edits[review->count++].lsn = change.lsn;
    }
    meshsync_history_close(history);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    return several ? MESHSYNC_OK : MESHSYNC_E_END;
}

static meshsync_status review_read(struct review *review, meshsync_snapshot *snapshot,
                                   meshsync_bytes *bytes)
{
    const struct msy_sequence *sequence = review->sequence;
    meshsync_text *text = NULL;
    const meshsync_status status =
        meshsync_text_read(snapshot, sequence->collection, sequence->key, &text, sequence->error);
    *bytes = msy_bytes("", 0);
    if (status != MESHSYNC_OK) { /* The collection may be newer than the snapshot. */
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    uint8_t *copy = msy_ml_arena_alloc(review->arena, text->len + 1);
    if (copy != NULL) {
        *bytes = msy_bytes(memcpy(copy, text->text, text->len), text->len);
    }
    meshsync_text_free(text);
    return copy == NULL                                    ? msy_ml_no_memory(sequence->error)
           : bytes->len > INT32_MAX / 4 / REVIEW_HEADS_MAX ? MESHSYNC_E_END
                                                           : MESHSYNC_OK;
}

/* Opens what two sets of heads, given as bit masks, had both seen. `text` may be NULL. */
static meshsync_status review_common(struct review *review, unsigned ours, unsigned theirs,
                                     meshsync_bytes *text)
{
    meshsync_snapshot *snapshot = NULL;
    for (size_t i = 0; i < review->heads_count; i++) {
        review->edits[review->heads[i]].sides = (ours >> i & 1) | (theirs >> i & 1) << 1;
    }
    meshsync_status status =
        meshsync_snapshot_open_common(review->sequence->basis.space, review->edits, review->count,
                                      &snapshot, review->sequence->error);
    if (status == MESHSYNC_OK && text != NULL) {
        status = review_read(review, snapshot, text);
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

static meshsync_status review_find_heads(struct review *review)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < review->count && status == MESHSYNC_OK; i++) {
        if (review->edits[i].included != 0) {
            continue;
        }
        if (review->heads_count == REVIEW_HEADS_MAX) {
            return MESHSYNC_E_END;
        }
        size_t at = review->heads_count++;
        for (; at > 0 && review->hlcs[review->heads[at - 1]] > review->hlcs[i]; at--) {
            review->heads[at] = review->heads[at - 1];
        }
        review->heads[at] = i;
        status = review_common(review, ~0u, ~0u, NULL);
    }
    return status == MESHSYNC_OK && review->heads_count < 2 ? MESHSYNC_E_END : status;
}

/* `texts` are a base and its two versions. */
static meshsync_status review_merge(struct review *review, const meshsync_bytes texts[3],
                                    meshsync_bytes *merged)
{
    meshsync_error *error = review->sequence->error;
    const meshsync_bytes ending = msy_draft_ending(texts[0], texts[1], texts[2]);
    struct msy_draft drafts[3] = {0};
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < 3 && status == MESHSYNC_OK; i++) {
        status = msy_draft_init(&drafts[i], texts[i], ending, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_draft_merge(&drafts[0], &drafts[1], &drafts[2], review->arena, merged, error);
    }
    for (size_t i = 0; i < 3; i++) {
        msy_draft_fini(&drafts[i]);
    }
    return status;
}

/* Merges the heads in both orders, because inserts in one place may have either. */
static meshsync_status review_compare(struct review *review, meshsync_bytes current,
                                      meshsync_bytes *merged)
{
    meshsync_status status = review_common(review, 1, 1, merged);
    meshsync_bytes reversed = *merged;
    for (unsigned head = 2; head >> review->heads_count == 0 && status == MESHSYNC_OK; head *= 2) {
        meshsync_bytes base = {NULL, 0};
        meshsync_bytes side = {NULL, 0};
        status = review_common(review, head, head - 1, &base);
        status = status == MESHSYNC_OK ? review_common(review, head, head, &side) : status;
        if (status == MESHSYNC_OK) {
            status = review_merge(review, (meshsync_bytes[]){base, *merged, side}, merged);
        }
        if (status == MESHSYNC_OK) {
            status = review_merge(review, (meshsync_bytes[]){base, side, reversed}, &reversed);
        }
    }
    const bool agrees = msy_bytes_equal(current, *merged) || msy_bytes_equal(current, reversed);
    return status == MESHSYNC_OK && agrees ? MESHSYNC_E_END : status;
}

meshsync_status msy_text_review(const struct msy_sequence *sequence, struct msy_ml_arena *arena,
                                meshsync_bytes *merged)
{
    struct review review = {.sequence = sequence, .arena = arena};
    meshsync_bytes current = {NULL, 0};
    meshsync_bytes joined = {NULL, 0};
    if (sequence->basis.first_len > 0) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = review_list(&review);
    status = status == MESHSYNC_OK ? review_find_heads(&review) : status;
    status = status == MESHSYNC_OK ? review_read(&review, sequence->snapshot, &current) : status;
    status = status == MESHSYNC_OK ? review_common(&review, ~0u, ~0u, &joined) : status;
    if (status == MESHSYNC_OK) { /* The merge must not restore words that were revoked since. */
        status = msy_bytes_equal(current, joined) ? review_compare(&review, current, merged)
                                                  : MESHSYNC_E_END;
    }
    const bool unknown = status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_NOT_FOUND ||
                         status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_TYPE;
    return unknown ? MESHSYNC_E_END : status;
}
