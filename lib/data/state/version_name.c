/* SPDX-License-Identifier: Apache-2.0 */
/* Implements state/version_name.h. */
#include "state/version_name.h"

#include "base/error.h"
#include "leaf/control.h"
#include "log/log.h"

/* The layout of a local token. Its text is longer than any tag name, so it reserves none. */
enum {
    LOCAL_TOKEN_FORMAT = 2,
    LOCAL_TOKEN_AT_STORE = 1,
    LOCAL_TOKEN_AT_LSN = 17,
    LOCAL_TOKEN_AT_ACTOR = 25,
    LOCAL_TOKEN_AT_SEQ = 41,
    LOCAL_TOKEN_AT_COVER = 49
};

enum {
    NAMING_RECORDS_MAX = 65536, /* The longest search for the last change that is not a merge. */
    NAMING_MERGE_BYTES_MAX = 8192
};

bool msy_local_token_read(const meshsync_token *token, struct msy_local_token *local)
{
    struct msy_local_token unused;
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    uint32_t count = 0;
    if (token->len < LOCAL_TOKEN_AT_COVER || token->len > sizeof token->bytes ||
        token->bytes[0] != LOCAL_TOKEN_FORMAT) {
        return false;
    }
    local = local != NULL ? local : &unused;
    *local = (struct msy_local_token){.lsn = msy_get_be64(token->bytes + LOCAL_TOKEN_AT_LSN),
                                      .last.seq = msy_get_be64(token->bytes + LOCAL_TOKEN_AT_SEQ),
                                      .cover.len = token->len - LOCAL_TOKEN_AT_COVER};
    memcpy(local->store, token->bytes + LOCAL_TOKEN_AT_STORE, sizeof local->store);
    memcpy(local->last.actor.id, token->bytes + LOCAL_TOKEN_AT_ACTOR, sizeof local->last.actor.id);
    memcpy(local->cover.bytes, token->bytes + LOCAL_TOKEN_AT_COVER, local->cover.len);
    return local->last.seq > 0 && msy_token_read(&local->cover, tips, &count) == MESHSYNC_OK;
}

static meshsync_status naming_store_id(struct msy_store_txn *txn, meshsync_bytes *id)
{
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID), id);
    return status == MESHSYNC_E_NOT_FOUND ||
                   (status == MESHSYNC_OK && id->len != LOCAL_TOKEN_AT_LSN - LOCAL_TOKEN_AT_STORE)
               ? MESHSYNC_E_STORE_CORRUPT
               : status;
}

meshsync_status msy_local_token_check(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_local_token *local, meshsync_error *error)
{
    meshsync_bytes store;
    uint64_t lsn = 0;
    meshsync_status status = naming_store_id(txn, &store);
    if (status == MESHSYNC_OK) {
        status = memcmp(store.data, local->store, store.len) == 0
                     ? msy_history_find(txn, space, &local->last.actor, local->last.seq, NULL, &lsn)
                     : MESHSYNC_E_NOT_FOUND;
    }
    if (status == MESHSYNC_E_FORGOTTEN || (status == MESHSYNC_OK && lsn == local->lsn)) {
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? msy_fail(error, MESHSYNC_E_NOT_FOUND,
                          "this version has too many concurrent changes to be used outside the "
                          "store and space that gave it: use a tag, or the current version of a "
                          "node that is open for writing")
               : msy_fail(error, status, "the version's changes cannot be read");
}

/* Where the heads lie in the log. A compacted head has position 0. */
struct naming_span {
    uint64_t first_lsn, last_lsn;
    struct msy_tip last;
};

static meshsync_status naming_span_of(const struct msy_version_state *state,
                                      const struct msy_vector *heads, struct naming_span *span)
{
    const uint32_t mark = msy_store_mark(state->txn);
    *span = (struct naming_span){.first_lsn = UINT64_MAX};
    for (uint32_t i = 0; i < heads->count; i++) {
        const struct msy_tip *tip = &heads->tips[i];
        uint64_t lsn = 0;
        const meshsync_status status =
            msy_history_find(state->txn, state->space, &tip->actor, tip->seq, tip->hash, &lsn);
        msy_store_release(state->txn, mark);
        if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN) {
            lsn = 0;
        } else if (status != MESHSYNC_OK) {
            return status;
        }
        span->first_lsn = lsn < span->first_lsn ? lsn : span->first_lsn;
        if (lsn >= span->last_lsn) {
            span->last_lsn = lsn;
            span->last = *tip;
        }
    }
    return MESHSYNC_OK;
}

/* Parses the change at `lsn` if it is a merge change. Returns E_END for any other change of the
 * space, and for one that is gone. Sets only *record for a change of another space. */
static meshsync_status naming_read_merge(const struct msy_version_state *state, uint64_t lsn,
                                         struct msy_record *record, struct msy_change *change)
{
    meshsync_error error;
    meshsync_status status = msy_history_record_head(state->txn, lsn, record);
    if (status != MESHSYNC_OK || record->space != state->space) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    if (record->all.len > NAMING_MERGE_BYTES_MAX || msy_record_is_stub(record)) {
        return MESHSYNC_E_END;
    }
    status = msy_history_record(state->txn, lsn, record);
    status = status == MESHSYNC_OK ? msy_change_parse(change, record->change, &error) : status;
    return status != MESHSYNC_OK ||
                   (change->ops_count == 1 && change->kills_count == 0 &&
                    change->ops[0].kind == MSY_OP_ERASE && change->collections[0].len == 0 &&
                    msy_control_is(change->ops[0].path, "merge"))
               ? status
               : MESHSYNC_E_END;
}

/* Lowers *lsn past merge changes, at most to `floor`. If `own` is given, stops at a merge by this
 * node that had room for all heads, and sets *own to it. */
static meshsync_status naming_skip_merges(const struct msy_version_state *state, uint64_t floor,
                                          uint64_t *lsn, struct msy_tip *own)
{
    const uint32_t mark = msy_store_mark(state->txn);
    struct msy_change *change = msy_new(state->alloc, sizeof *change);
    meshsync_status status = MESHSYNC_OK;
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, state->alloc);
    for (uint32_t left = NAMING_RECORDS_MAX; left > 0 && *lsn > floor; left--, *lsn -= 1) {
        struct msy_record record;
        msy_store_release(state->txn, mark);
        status = naming_read_merge(state, *lsn, &record, change);
        if (status != MESHSYNC_OK) {
            break;
        }
        if (own != NULL && record.space == state->space && (record.flags & MSY_RECORD_LOCAL) != 0 &&
            change->header.heads_count < MSY_CHANGE_HEADS_MAX) {
            *own = (struct msy_tip){.actor = change->header.actor, .seq = change->header.seq};
            break;
        }
    }
    msy_change_fini(change);
    msy_free(state->alloc, change, sizeof *change);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status naming_local(struct msy_store_txn *txn, const struct naming_span *span,
                                    meshsync_token *token)
{
    meshsync_bytes store;
    const meshsync_status status = naming_store_id(txn, &store);
    if (status == MESHSYNC_OK) {
        *token = (meshsync_token){.len = LOCAL_TOKEN_AT_COVER, .bytes = {LOCAL_TOKEN_FORMAT}};
        memcpy(token->bytes + LOCAL_TOKEN_AT_STORE, store.data, store.len);
        msy_put_be64(token->bytes + LOCAL_TOKEN_AT_LSN, span->last_lsn);
        memcpy(token->bytes + LOCAL_TOKEN_AT_ACTOR, span->last.actor.id,
               sizeof span->last.actor.id);
        msy_put_be64(token->bytes + LOCAL_TOKEN_AT_SEQ, span->last.seq);
    }
    return status;
}

/* This node's last merge still names the state if only other merges have followed. Without this
 * rule, nodes that poll their versions would merge each other's merges forever. */
static meshsync_status naming_many(const struct msy_version_state *state,
                                   const struct msy_vector *heads, meshsync_token *token)
{
    struct naming_span span;
    struct msy_space_origin origin;
    struct msy_tip own = {.seq = 0};
    meshsync_status status = naming_span_of(state, heads, &span);
    uint64_t lsn = span.last_lsn;
    status = status == MESHSYNC_OK ? msy_space_origin(state->txn, state->space, &origin) : status;
    if (status == MESHSYNC_OK) {
        status = naming_skip_merges(state, origin.swap_lsn, &lsn, &own);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return own.seq > 0 && lsn <= span.first_lsn ? msy_token_make(&own, 1, token)
                                                : naming_local(state->txn, &span, token);
}

meshsync_status msy_version_name(const struct msy_version_state *state, meshsync_token *token,
                                 uint64_t *heads_count)
{
    struct msy_vector heads;
    msy_vector_init(&heads, state->alloc);
    meshsync_status status = msy_history_heads(state->txn, state->space, &heads);
    *heads_count = heads.count;
    if (status == MESHSYNC_OK && msy_token_make(heads.tips, heads.count, token) != MESHSYNC_OK) {
        status = naming_many(state, &heads, token);
    }
    msy_vector_fini(&heads);
    return status;
}

meshsync_status msy_version_is_covering(const struct msy_version_state *state,
                                        const meshsync_token *commit, bool *covers)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    struct msy_vector heads;
    struct naming_span span;
    uint32_t count = 0;
    uint64_t lsn = 0;
    *covers = false;
    meshsync_status status = msy_token_read(commit, tips, &count);
    if (status != MESHSYNC_OK || count != 1) {
        return status;
    }
    msy_vector_init(&heads, state->alloc);
    status = msy_history_find(state->txn, state->space, &tips[0].actor, tips[0].seq, NULL, &lsn);
    status = status == MESHSYNC_OK ? msy_history_heads(state->txn, state->space, &heads) : status;
    status = status == MESHSYNC_OK ? naming_span_of(state, &heads, &span) : status;
    *covers = status == MESHSYNC_OK && lsn <= span.first_lsn;
    msy_vector_fini(&heads);
    return status;
}

meshsync_status msy_version_widen(const struct msy_version_state *state,
                                  const meshsync_token *later, meshsync_token *token)
{
    const uint64_t floor = msy_get_be64(token->bytes + LOCAL_TOKEN_AT_LSN);
    uint64_t lsn = 0;
    meshsync_status status = msy_history_last_lsn(state->txn, &lsn);
    status = status == MESHSYNC_OK ? naming_skip_merges(state, floor, &lsn, NULL) : status;
    if (status == MESHSYNC_OK && lsn == floor) {
        *token = *later;
    } else if (status == MESHSYNC_OK && later->len <= sizeof token->bytes - LOCAL_TOKEN_AT_COVER) {
        memcpy(token->bytes + LOCAL_TOKEN_AT_COVER, later->bytes, later->len);
        token->len = LOCAL_TOKEN_AT_COVER + later->len;
    }
    return status;
}
