/* SPDX-License-Identifier: Apache-2.0 */
/* Looks for the objects of a content before a peer deletes the last other copy. */
#include "cold/tier.h"

enum {
    VOUCH_FRESH_MS = 5000, /* Covers the hand-over after an upload, which so needs no request. */
    VOUCH_WAIT_MS = 2000   /* A peer waits 5 s for the answer. */
};

void msy_cold_note_seen(struct msy_cold_space *space, uint64_t number)
{
    msy_cold_lock(space->cold);
    space->seen[number % MSY_COLD_SEEN_MAX] =
        (struct msy_cold_seen){number, msy_clock_mono_ms() + VOUCH_FRESH_MS};
    msy_cold_unlock(space->cold);
}

meshsync_status msy_cold_look_for(struct msy_cold_space *space, uint64_t number,
                                  meshsync_error *error)
{
    struct msy_cstore_object object;
    struct msy_cold_checked checked;
    char name[MSY_COLD_NAME_BYTES];
    msy_cold_name(space->keys->names, number, name);
    meshsync_status status = msy_cstore_object_get(space->store, number, &object);
    status = status == MESHSYNC_OK ? msy_cold_has_byte(space->cold, name, object.bytes - 1, error)
                                   : status;
    if (status == MESHSYNC_OK) {
        msy_cold_note_seen(space, number);
    }
    return status == MESHSYNC_E_NOT_FOUND ? msy_cold_check(space, number, &checked, error) : status;
}

/* Advances to the next extent whose object was not seen just now, or returns E_END. */
static meshsync_status vouch_next_unseen(struct msy_cold_space *space,
                                         const struct msy_content_root *root,
                                         struct msy_cstore_extent *extent)
{
    meshsync_status status = MESHSYNC_OK;
    for (bool is_seen = true; is_seen && status == MESHSYNC_OK;) {
        status = extent->range.end < root->size
                     ? msy_cstore_extent_at(space->store, root, extent->range.end, extent)
                     : MESHSYNC_E_END;
        const struct msy_cold_seen *seen = &space->seen[extent->object % MSY_COLD_SEEN_MAX];
        msy_cold_lock(space->cold);
        is_seen = seen->number == extent->object && msy_clock_mono_ms() < seen->until_ms;
        msy_cold_unlock(space->cold);
    }
    return status;
}

static meshsync_status vouch_look(struct msy_cold_space *space, const struct msy_content_root *root,
                                  meshsync_error *error)
{
    struct msy_cstore_extent extent = {.range.end = 0};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = vouch_next_unseen(space, root, &extent)) == MESHSYNC_OK) {
        status = space->is_stopped ? MESHSYNC_E_CANCELLED
                                   : msy_cold_look_for(space, extent.object, error);
    }
    /* The index now has any loss, and the answer comes from there. */
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* ---- The rest needs the lock, except for msy_cold_vouch() ---- */

static struct msy_cold_question *vouch_at(const struct msy_cold_space *space, size_t index)
{
    struct msy_cold_question *all = (void *)space->questions.data;
    return index < space->questions.len / sizeof *all ? &all[index] : NULL;
}

void msy_cold_vouch_job(struct msy_cold_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    struct msy_cold_question *question = NULL;
    space->wants_vouch = false;
    space->is_vouching = true;
    for (size_t i = 0; status == MESHSYNC_OK && (question = vouch_at(space, i)) != NULL; i++) {
        const struct msy_content_root root = question->root;
        if (question->state != MSY_COLD_ASKED) {
            continue;
        }
        question->state = MSY_COLD_LOOKING;
        msy_cold_unlock(space->cold);
        status = vouch_look(space, &root, &error);
        msy_cold_lock(space->cold);
        question = (struct msy_cold_question *)(void *)space->questions.data + i; /* May move. */
        question->state = status == MESHSYNC_OK ? MSY_COLD_LOOKED : MSY_COLD_UNUSED;
        /* A late result awaits the peer's next attempt, or a large content would never pass. */
        const uint64_t now_ms = msy_clock_mono_ms();
        question->until_ms = now_ms < question->until_ms ? now_ms + VOUCH_FRESH_MS : UINT64_MAX;
        if (status == MSY_COLD_E_WITHHELD) { /* This question times out at once. */
            *question = (struct msy_cold_question){root, 0, MSY_COLD_ASKED};
            status = MESHSYNC_OK;
        }
    }
    if (status != MESHSYNC_OK) {
        msy_cold_note(space, MSY_COLD_LOAD, status, &error);
    }
    space->is_vouching = false;
    space->news.has_loads = true;
}

/* Gets the question about a content, or else an unused one. Returns NULL if too many are open. */
static struct msy_cold_question *vouch_find(struct msy_cold_space *space,
                                            const struct msy_content_root *root, uint64_t now_ms)
{
    const struct msy_cold_question empty = {.state = MSY_COLD_UNUSED};
    struct msy_cold_question *unused = NULL;
    struct msy_cold_question *ended = NULL;
    struct msy_cold_question *at = NULL;
    size_t count = 0;
    for (; (at = vouch_at(space, count)) != NULL; count++) {
        if (at->state == MSY_COLD_LOOKED && now_ms >= at->until_ms) {
            *at = empty;
        }
        if (memcmp(at->root.id, root->id, sizeof root->id) == 0 && at->root.size == root->size) {
            return at;
        }
        unused = at->state == MSY_COLD_UNUSED ? at : unused;
        ended = at->state == MSY_COLD_LOOKED ? at : ended;
    }
    if (unused != NULL) {
        return unused;
    }
    if (msy_buf_append(&space->questions, &empty, sizeof empty) == MESHSYNC_OK) {
        return vouch_at(space, count);
    }
    if (ended != NULL) {
        *ended = empty;
    }
    return ended;
}

static meshsync_status vouch_ask(struct msy_cold_space *space, const struct msy_content_root *root,
                                 bool is_seen)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    struct msy_cold_question *question = vouch_find(space, root, now_ms);
    if (question == NULL) {
        return is_seen ? MESHSYNC_OK : MESHSYNC_E_LIMIT;
    }
    const bool is_done = is_seen || question->state == MSY_COLD_LOOKED;
    if (is_done || space->failures[MSY_COLD_LOAD].error.status != MESHSYNC_OK ||
        (question->state != MSY_COLD_UNUSED && now_ms >= question->until_ms)) {
        question->state = question->state == MSY_COLD_LOOKING ? MSY_COLD_LOOKING : MSY_COLD_UNUSED;
        return is_done ? MESHSYNC_OK : MESHSYNC_E_UNREACHABLE;
    }
    if (question->state == MSY_COLD_UNUSED) {
        *question = (struct msy_cold_question){*root, now_ms + VOUCH_WAIT_MS, MSY_COLD_ASKED};
        space->wants_vouch = true;
    }
    if (space->resume_at_ms == 0 || question->until_ms < space->resume_at_ms) {
        space->resume_at_ms = question->until_ms;
    }
    return MESHSYNC_E_TIMEOUT;
}

meshsync_status msy_cold_vouch(struct msy_cold_space *space, const struct msy_content_root *root)
{
    struct msy_cstore_extent extent = {.range.end = 0};
    const bool is_seen = vouch_next_unseen(space, root, &extent) == MESHSYNC_E_END;
    msy_cold_lock(space->cold);
    const meshsync_status status = vouch_ask(space, root, is_seen);
    msy_cold_unlock(space->cold);
    if (status == MESHSYNC_E_TIMEOUT) {
        space->cold->wake(space->cold->user);
    }
    return status;
}
