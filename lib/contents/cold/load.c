/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads cold bytes through a cache in memory, so that a full disk cannot stop them. A read that
 * misses queues a slot, and other threads load it. Blocks that are loaded on a guess are charged to
 * a credit, which only reading refills, so wrong guesses soon stop.
 *
 *   QUEUED --> LOADING --> READY --invalid block is read--> QUEUED (to check the object)
 *                 +------> FAILED --delay has passed--> unused
 */
#include "cold/tier.h"

enum {
    LOAD_BLOCKS_MAX = 64,     /* The bits of `invalid`, and 4 MiB. */
    LOAD_BYTES_MIN = 1 << 20, /* Of a large content. Less would save little time. */
    LOAD_GAP_BLOCKS = 8,      /* Loading these is cheaper than another request. */
    LOAD_GROWTH = 4,          /* A load takes this many times what was used of its object. */
    LOAD_AHEAD_BYTES = 16 << 20,
    LOAD_CREDIT_BYTES_MAX = 16 << 20,
    LOAD_CREDIT_ONE_IN = 32, /* This part of all reads is credited, so that guessing can resume. */
    LOAD_REFUND_BYTES = MSY_COLD_BLOCK_BYTES * 5 / 4, /* For a guessed block that is read. */
    LOAD_EXACT_BYTES_MAX = 2 * MSY_COLD_BLOCK_BYTES,  /* A larger content wastes under half. */
    LOAD_RECENT_READS = 4,
    LOAD_UNREAD_MS = 2000, /* How long a loaded slot waits for its reader. */
    LOAD_PARTLY_READ_MS = 100,
    LOAD_FAILED_MS = 500,
    LOAD_RESUME_MS = 200,
    LOAD_OUTAGE_MS = 30000 /* After this, readers no longer wait for the tier to return. */
};

/* The blocks that a read needs, up to `end`, those that are loaded with them in any case, and those
 * that are likely to follow. */
struct load_want {
    struct msy_cold_space *space;
    const struct msy_cstore_extent *extent;
    uint64_t number, first, end, sure_end, likely_end, object_end;
    bool is_ahead;
};

static uint64_t load_slot_bytes(const struct msy_cold_slot *slot)
{
    return slot->state != MSY_COLD_FAILED ? (uint64_t)slot->count * MSY_COLD_STORED_BLOCK_BYTES : 0;
}

static void load_slot_release(struct msy_cold *cold, struct msy_cold_slot *slot)
{
    msy_free(cold->alloc, slot->blocks.data, load_slot_bytes(slot));
    cold->cached_bytes -= load_slot_bytes(slot);
    slot->blocks.data = NULL;
}

static void load_set_spare(struct msy_cold *cold, uint8_t *data, size_t bytes)
{
    msy_free(cold->alloc, cold->spare, cold->spare_bytes);
    cold->spare = data;
    cold->spare_bytes = bytes;
}

static void load_slot_free(struct msy_cold *cold, struct msy_cold_slot *slot)
{
    load_slot_release(cold, slot);
    *slot = (struct msy_cold_slot){.space = NULL};
}

void msy_cold_slots_drop(struct msy_cold_space *space, uint64_t number)
{
    load_set_spare(space->cold, NULL, 0);
    for (struct msy_cold_slot *slot = space->cold->slots;
         slot < space->cold->slots + MSY_COLD_SLOTS; slot++) {
        if (slot->space == space && (number == 0 || slot->blocks.number == number) &&
            slot->state != MSY_COLD_LOADING) {
            load_slot_free(space->cold, slot);
            space->news.has_loads = true;
        }
    }
}

/* ---- Requesting ---- */

/* Evicts the least recently used slots until `bytes` fit. Returns an unused slot, or NULL. */
static struct msy_cold_slot *load_make_room(struct msy_cold *cold, uint64_t bytes)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    for (;;) {
        struct msy_cold_slot *unused = NULL;
        struct msy_cold_slot *oldest = NULL;
        for (struct msy_cold_slot *slot = cold->slots; slot < cold->slots + MSY_COLD_SLOTS;
             slot++) {
            if (slot->space == NULL) {
                unused = slot;
            } else if (slot->state >= MSY_COLD_READY && now_ms >= slot->until_ms &&
                       (oldest == NULL || slot->order < oldest->order)) {
                oldest = slot;
            }
        }
        if (unused != NULL && cold->cached_bytes + bytes <= cold->cache_bytes_max) {
            return unused;
        }
        if (oldest == NULL) {
            return NULL;
        }
        msy_cold_exact_learn(cold, oldest);
        if (load_slot_bytes(oldest) > cold->spare_bytes) {
            load_set_spare(cold, oldest->blocks.data, load_slot_bytes(oldest));
            oldest->blocks.data = NULL;
        }
        load_slot_free(cold, oldest);
    }
}

static struct msy_cold_slot *load_find(const struct load_want *want, uint64_t block)
{
    struct msy_cold *cold = want->space->cold;
    for (struct msy_cold_slot *slot = cold->slots; slot < cold->slots + MSY_COLD_SLOTS; slot++) {
        if (slot->space == want->space && slot->blocks.number == want->number &&
            block - slot->blocks.first < slot->count &&
            (!slot->is_exact || slot->offset == want->extent->offset)) {
            if (slot->state != MSY_COLD_FAILED || msy_clock_mono_ms() < slot->until_ms) {
                return slot;
            }
            load_slot_free(cold, slot);
        }
    }
    return NULL;
}

static uint64_t load_bits(const struct msy_cold_slot *slot, uint64_t first, uint64_t end)
{
    return first < end ? (UINT64_MAX >> (64 - (end - first))) << (first - slot->blocks.first) : 0;
}

static bool load_is_small(const struct msy_cstore_extent *extent)
{
    return extent->root.size <= LOAD_EXACT_BYTES_MAX &&
           extent->range.end - extent->range.first == extent->root.size;
}

static void load_slot_init(struct msy_cold_slot *slot, const struct load_want *want, uint64_t block)
{
    *slot = (struct msy_cold_slot){.space = want->space,
                                   .blocks = {.number = want->number, .first = block},
                                   .offset = want->extent->offset,
                                   .order = ++want->space->cold->order,
                                   .is_ahead = true};
    slot->root = load_is_small(want->extent) ? want->extent->root : slot->root;
    (void)pthread_cond_signal(&want->space->cold->has_load);
}

/* True if a small content starts in a block that was evicted, and no neighbour was just read. */
static bool load_is_isolated(const struct load_want *want, uint64_t block)
{
    const struct msy_cold *cold = want->space->cold;
    bool is_isolated = load_is_small(want->extent) &&
                       block == want->extent->offset / MSY_COLD_BLOCK_BYTES &&
                       msy_cold_exact_nonce(cold, want->number, block) != NULL;
    for (const struct msy_cold_slot *slot = cold->slots;
         is_isolated && slot < cold->slots + MSY_COLD_SLOTS; slot++) {
        is_isolated = slot->blocks.number != want->number ||
                      block - slot->blocks.first > slot->count ||
                      slot->order + LOAD_RECENT_READS <= cold->order;
    }
    return is_isolated;
}

/* Returns NULL without room. */
static struct msy_cold_slot *load_request_exact(const struct load_want *want, uint64_t block)
{
    const uint64_t count = want->sure_end - block;
    struct msy_cold_slot *slot =
        load_make_room(want->space->cold, count * MSY_COLD_STORED_BLOCK_BYTES);
    if (slot != NULL) {
        load_slot_init(slot, want, block);
        slot->is_exact = true;
        slot->count = (uint32_t)count;
        want->space->cold->cached_bytes += load_slot_bytes(slot);
    }
    return slot;
}

/* Returns the end of a load that guesses up to `end`. A shuffled reader of small contents would
 * download evicted blocks whole again, so only the use of the slot `before` earns those. */
static uint64_t load_guess_end(const struct load_want *want, const struct msy_cold_slot *before,
                               uint64_t sure_end, uint64_t end)
{
    const bool follows = before != NULL && before->blocks.first + before->count >= want->first;
    const uint64_t earned = follows ? LOAD_GROWTH * before->used_bytes / MSY_COLD_BLOCK_BYTES : 0;
    uint64_t at = sure_end;
    while (at < end && (!load_is_small(want->extent) || at < want->first + earned ||
                        msy_cold_exact_nonce(want->space->cold, want->number, at) == NULL)) {
        at++;
    }
    return at;
}

/* Queues a load from `block`, or extends the queued one before it. Returns NULL without room. */
static struct msy_cold_slot *load_request(const struct load_want *want, uint64_t block)
{
    struct msy_cold *cold = want->space->cold;
    const uint64_t blocks_max =
        msy_cold_min(LOAD_BLOCKS_MAX, cold->cache_bytes_max / 8 / MSY_COLD_STORED_BLOCK_BYTES + 1);
    struct msy_cold_slot *before = NULL;
    uint64_t limit = block + blocks_max;
    uint64_t used_bytes = 0;
    uint64_t unread_bytes = 0;
    for (struct msy_cold_slot *slot = cold->slots; slot < cold->slots + MSY_COLD_SLOTS; slot++) {
        unread_bytes += slot->space != NULL && slot->used_bytes == 0 ? load_slot_bytes(slot) : 0;
        if (slot->space == want->space && slot->blocks.number == want->number && !slot->is_exact) {
            used_bytes += slot->used_bytes;
            limit = slot->blocks.first > block ? msy_cold_min(limit, slot->blocks.first) : limit;
            before = slot->blocks.first < block &&
                             (before == NULL || slot->blocks.first > before->blocks.first)
                         ? slot
                         : before;
        }
    }
    const uint64_t credit = cold->credit_bytes / MSY_COLD_BLOCK_BYTES;
    const uint64_t sure_end = msy_cold_min(limit, want->sure_end);
    const uint64_t likely_end =
        msy_cold_max(want->likely_end, block + LOAD_GROWTH * used_bytes / MSY_COLD_BLOCK_BYTES);
    limit = msy_cold_min(limit, msy_cold_min(want->object_end, sure_end + credit));
    const uint64_t end = load_guess_end(want, before, sure_end, msy_cold_min(limit, likely_end));
    const uint64_t gap_max = msy_cold_min(LOAD_GAP_BLOCKS, credit - (end - sure_end));
    const bool extends = before != NULL && before->state == MSY_COLD_QUEUED &&
                         !before->is_suspect &&
                         block <= before->blocks.first + before->count + gap_max &&
                         end <= before->blocks.first + blocks_max;
    const uint64_t added = end - (extends ? before->blocks.first + before->count : block);
    struct msy_cold_slot *slot = want->is_ahead && unread_bytes >= cold->cache_bytes_max / 2
                                     ? NULL
                                     : load_make_room(cold, added * MSY_COLD_STORED_BLOCK_BYTES);
    if (slot == NULL) {
        return NULL;
    }
    if (extends) {
        slot = before;
    } else {
        load_slot_init(slot, want, block);
    }
    slot->guessed |= load_bits(slot, end - added, block) | load_bits(slot, sure_end, end);
    cold->credit_bytes -= (added - (sure_end - block)) * MSY_COLD_BLOCK_BYTES;
    slot->count += (uint32_t)added;
    cold->cached_bytes += added * MSY_COLD_STORED_BLOCK_BYTES;
    return slot;
}

/* Returns OK if all wanted blocks are ready, and otherwise requests them. */
static meshsync_status load_ensure(const struct load_want *want)
{
    struct msy_cold *cold = want->space->cold;
    const uint64_t now_ms = msy_clock_mono_ms();
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t block = want->first; block < want->end;) {
        struct msy_cold_slot *slot = load_find(want, block);
        if (slot == NULL) {
            slot = load_is_isolated(want, block) ? load_request_exact(want, block)
                                                 : load_request(want, block);
        }
        if (slot == NULL) {
            want->space->resume_at_ms = want->space->resume_at_ms != 0 ? want->space->resume_at_ms
                                                                       : now_ms + LOAD_RESUME_MS;
            return MESHSYNC_E_TIMEOUT;
        }
        const uint64_t end = msy_cold_min(want->end, slot->blocks.first + slot->count);
        const uint64_t bits = load_bits(slot, block, end);
        if (slot->state == MSY_COLD_FAILED) {
            return slot->is_withheld ? MSY_COLD_E_WITHHELD : MESHSYNC_E_UNREACHABLE;
        }
        if (slot->state == MSY_COLD_READY && (slot->invalid & bits) != 0 && !want->is_ahead) {
            slot->state = MSY_COLD_QUEUED;
            slot->is_suspect = true;
            (void)pthread_cond_signal(&cold->has_load);
        }
        slot->is_ahead = slot->is_ahead && want->is_ahead;
        slot->until_ms = msy_cold_max(slot->until_ms, now_ms + LOAD_PARTLY_READ_MS);
        status = slot->state == MSY_COLD_READY ? status : MESHSYNC_E_TIMEOUT;
        block = end;
    }
    return status;
}

static void load_credit(struct msy_cold_slot *slot, uint64_t offset, size_t len)
{
    struct msy_cold *cold = slot->space->cold;
    const uint64_t bits = load_bits(slot, offset / MSY_COLD_BLOCK_BYTES,
                                    (offset + len - 1) / MSY_COLD_BLOCK_BYTES + 1);
    const uint64_t hits = (uint64_t)__builtin_popcountll(slot->guessed & bits);
    slot->guessed &= ~bits;
    cold->credit_bytes =
        msy_cold_min(cold->credit_bytes + hits * LOAD_REFUND_BYTES + len / LOAD_CREDIT_ONE_IN,
                     LOAD_CREDIT_BYTES_MAX);
}

static void load_copy(const struct load_want *want, uint64_t offset, uint8_t *out, size_t len)
{
    while (len > 0) {
        struct msy_cold_slot *slot = load_find(want, offset / MSY_COLD_BLOCK_BYTES);
        const uint64_t bytes = (uint64_t)slot->count * MSY_COLD_BLOCK_BYTES;
        const size_t part =
            msy_cold_min(len, slot->blocks.first * MSY_COLD_BLOCK_BYTES + bytes - offset);
        msy_cold_blocks_get(&slot->blocks, offset, out, part);
        slot->used_bytes = msy_cold_min(slot->used_bytes + part, bytes);
        load_credit(slot, offset, part);
        slot->order = ++want->space->cold->order;
        slot->until_ms =
            (slot->is_exact ? slot->used_bytes >= slot->root.size
                            : slot->used_bytes + MSY_COLD_BLOCK_BYTES > bytes && slot->count > 1)
                ? 0
                : msy_clock_mono_ms() + LOAD_PARTLY_READ_MS;
        offset += part;
        out += part;
        len -= part;
    }
}

static uint64_t load_block_end(const struct msy_cstore_extent *extent, uint64_t end)
{
    const uint64_t offset =
        extent->offset + msy_cold_min(end, extent->range.end) - extent->range.first;
    return (offset + MSY_COLD_BLOCK_BYTES - 1) / MSY_COLD_BLOCK_BYTES;
}

/* Copies a range of a content, or only requests it if `out` is NULL. */
static meshsync_status load_range(struct msy_cold_space *space, const struct msy_content_root *root,
                                  struct msy_cstore_range range, uint8_t *out)
{
    /* A sequential reader will go on, so the last load ahead of it is filled up. */
    const uint64_t sure_end = root->size <= LOAD_BYTES_MIN
                                  ? root->size
                                  : range.end + (out == NULL ? range.end - range.first : 0);
    meshsync_status result = MESHSYNC_OK;
    struct msy_cstore_extent extent;
    for (uint64_t at = range.first; at < range.end; at = extent.range.end) {
        meshsync_status status = msy_cstore_extent_at(space->store, root, at, &extent);
        if (status != MESHSYNC_OK) {
            return status;
        }
        const size_t len = msy_cold_min(range.end, extent.range.end) - at;
        if (extent.offset == MSY_CSTORE_HOLE) {
            (void)(out != NULL ? memset(out + (at - range.first), 0, len) : NULL);
            continue;
        }
        const uint64_t offset = extent.offset + (at - extent.range.first);
        struct msy_cstore_object object = {.bytes = 0};
        (void)msy_cstore_object_get(space->store, extent.object, &object); /* It limits guesses. */
        const struct load_want want = {.space = space,
                                       .extent = &extent,
                                       .number = extent.object,
                                       .first = offset / MSY_COLD_BLOCK_BYTES,
                                       .end = load_block_end(&extent, range.end),
                                       .sure_end = load_block_end(&extent, sure_end),
                                       .likely_end = load_block_end(&extent, at + LOAD_BYTES_MIN),
                                       .object_end = msy_cold_block_count(object.bytes),
                                       .is_ahead = out == NULL};
        msy_cold_lock(space->cold);
        status = space->is_stopped ? MESHSYNC_E_CANCELLED : load_ensure(&want);
        if (status == MESHSYNC_OK && result == MESHSYNC_OK && out != NULL) {
            load_copy(&want, offset, out + (at - range.first), len);
        }
        msy_cold_unlock(space->cold);
        result = status != MESHSYNC_OK ? status : result;
        if (status != MESHSYNC_OK && status != MESHSYNC_E_TIMEOUT) {
            return status;
        }
    }
    return result;
}

/* Loads ahead of a sequential reader, the further the longer it has been reading. */
static void load_ahead(struct msy_cold_space *space, const struct msy_content_root *root,
                       struct msy_cstore_range range)
{
    const uint64_t id = msy_get_be64(root->id);
    struct msy_cold_stream *stream = &space->cold->streams[id % MSY_COLD_STREAMS];
    msy_cold_lock(space->cold);
    /* A peer's requests are not strictly in order. */
    if (stream->id != id || range.first + LOAD_BYTES_MIN < stream->offset ||
        range.first > stream->offset + LOAD_BYTES_MIN) {
        *stream = (struct msy_cold_stream){.id = id, .start = range.first};
    }
    stream->offset = range.end;
    stream->run_bytes += range.end - range.first;
    /* A reader that has started in the middle is likely to want only a part. */
    const uint64_t bytes =
        msy_cold_min(stream->run_bytes / (stream->start == 0 ? 1 : LOAD_GROWTH),
                     msy_cold_min(LOAD_AHEAD_BYTES, space->cold->cache_bytes_max / 3));
    const struct msy_cstore_range ahead = {msy_cold_max(range.end, stream->ahead_end),
                                           msy_cold_min(range.end + bytes, root->size)};
    const bool is_due = stream->run_bytes >= LOAD_BYTES_MIN / 2 && ahead.first < ahead.end &&
                        (ahead.end - ahead.first >= bytes / 4 || ahead.end == root->size);
    stream->ahead_end = is_due ? ahead.end : stream->ahead_end;
    msy_cold_unlock(space->cold);
    if (is_due) {
        (void)load_range(space, root, ahead, NULL); /* Only a hint. */
    }
}

/* Offers the chunks that a read has finished to the disk. A peer's read may start within one, whose
 * first bytes are then still in memory. A failure only costs a later download. */
static void load_keep(struct msy_cold_space *space, const struct msy_content_root *root,
                      struct msy_cstore_range range, const uint8_t *bytes)
{
    struct msy_cstore_range chunks;
    msy_cold_lock(space->cold);
    const bool is_rewritten = space->is_sweeping;
    msy_cold_unlock(space->cold);
    if (is_rewritten || !msy_cstore_cache_admits(space->store, root, range,
                                                 space->is_started(space->user), &chunks)) {
        return;
    }
    const size_t head = range.first - chunks.first;
    const size_t len = chunks.end - chunks.first;
    uint8_t *joined = head > 0 ? msy_resize(space->alloc, NULL, 0, len) : NULL;
    if (head == 0) {
        (void)msy_cstore_cache_put(space->store, root, chunks.first, msy_bytes(bytes, len));
    } else if (joined != NULL &&
               load_range(space, root, (struct msy_cstore_range){chunks.first, range.first},
                          joined) == MESHSYNC_OK) {
        memcpy(joined + head, bytes, len - head);
        (void)msy_cstore_cache_put(space->store, root, chunks.first, msy_bytes(joined, len));
    }
    msy_free(space->alloc, joined, len);
    space->cold->wake(space->cold->user); /* Clients see the chunks after the next sync. */
}

meshsync_status msy_cold_read(struct msy_cold_space *space, const struct msy_content_root *root,
                              struct msy_cstore_range range, void *buffer, bool waits)
{
    struct msy_cold *cold = space->cold;
    const struct msy_cold_failure *failure = &space->failures[MSY_COLD_LOAD];
    const uint64_t now_ms = msy_clock_mono_ms();
    const struct timespec until = msy_clock_timespec(now_ms + MSY_COLD_WAIT_MS);
    meshsync_status status = MESHSYNC_OK;
    for (bool tries = true; tries;) {
        const uint64_t loads = cold->loads;
        status = load_range(space, root, range, buffer);
        status = status == MSY_COLD_E_WITHHELD && !waits ? MESHSYNC_E_UNREACHABLE : status;
        if (!waits || (status != MESHSYNC_E_TIMEOUT && status != MESHSYNC_E_UNREACHABLE)) {
            break;
        }
        msy_cold_lock(cold);
        while (tries && loads == cold->loads) {
            tries = pthread_cond_timedwait(&cold->has_ended, &cold->lock, &until) == 0;
        }
        tries = tries && msy_clock_mono_ms() < now_ms + MSY_COLD_WAIT_MS;
        if (failure->error.status == MESHSYNC_OK || now_ms < failure->since_ms + LOAD_OUTAGE_MS) {
            status = MESHSYNC_E_TIMEOUT;
        }
        msy_cold_unlock(cold);
    }
    if (status == MESHSYNC_OK && root->size > LOAD_BYTES_MIN) {
        load_ahead(space, root, range);
    }
    if (status == MESHSYNC_OK) {
        load_keep(space, root, range, buffer);
    }
    return status;
}

/* ---- Loading ---- */

static struct msy_cold_slot *load_pick(struct msy_cold *cold)
{
    struct msy_cold_slot *best = NULL;
    for (struct msy_cold_slot *slot = cold->slots; slot < cold->slots + MSY_COLD_SLOTS; slot++) {
        if (slot->space != NULL && slot->state == MSY_COLD_QUEUED &&
            (best == NULL ||
             (slot->is_ahead != best->is_ahead ? best->is_ahead : slot->order < best->order))) {
            best = slot;
        }
    }
    return best;
}

/* Returns E_END if readers must look their extents up again. */
static meshsync_status load_blocks(struct msy_cold_slot *copy, meshsync_error *error)
{
    struct msy_cold_space *space = copy->space;
    struct msy_cold_blocks *blocks = &copy->blocks;
    struct msy_cstore_object object;
    struct msy_cold_checked checked;
    size_t len = load_slot_bytes(copy);
    meshsync_status status = msy_cstore_object_get(space->store, blocks->number, &object);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    if (copy->is_suspect) {
        status = msy_cold_check(space, blocks->number, &checked, error);
        return status != MESHSYNC_OK ? status
               : checked.damaged > 0
                   ? MESHSYNC_E_END
                   : msy_fail(error, MESHSYNC_E_UNREACHABLE,
                              "the cold tier has sent wrong bytes of an intact object: check the "
                              "proxies on the way");
    }
    blocks->bytes = object.bytes;
    blocks->data = blocks->data != NULL ? blocks->data : msy_resize(space->alloc, NULL, 0, len);
    if (copy->is_exact && blocks->data != NULL && msy_cold_exact_load(copy)) {
        return MESHSYNC_OK;
    }
    len = msy_cold_min(len, object.bytes - blocks->first * MSY_COLD_STORED_BLOCK_BYTES);
    status = blocks->data != NULL ? msy_cold_get_blocks(space, blocks, &len, error)
                                  : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < copy->count; i++) {
        const bool is_valid =
            msy_cold_block_open(blocks, space->keys->data, blocks->first + i, len);
        copy->invalid |= is_valid ? 0 : UINT64_C(1) << i;
    }
    /* A sweep may have just moved its extents. */
    return status == MESHSYNC_E_NOT_FOUND &&
                   (msy_cstore_object_get(space->store, blocks->number, &object) != MESHSYNC_OK ||
                    object.extents == 0)
               ? MESHSYNC_E_END
               : status;
}

/* Needs the lock, and releases it meanwhile. */
static void load_slot(struct msy_cold *cold, struct msy_cold_slot *slot)
{
    struct msy_cold_space *space = slot->space;
    meshsync_error error = {.status = MESHSYNC_OK};
    slot->state = MSY_COLD_LOADING;
    space->running++;
    if (slot->blocks.data == NULL && load_slot_bytes(slot) == cold->spare_bytes) {
        slot->blocks.data = cold->spare;
        cold->spare = NULL;
        cold->spare_bytes = 0;
    }
    struct msy_cold_slot copy = *slot;
    msy_cold_unlock(cold);
    const meshsync_status status = load_blocks(&copy, &error);
    msy_cold_lock(cold);
    slot->blocks = copy.blocks;
    slot->invalid = copy.invalid;
    slot->until_ms =
        msy_clock_mono_ms() + (status == MESHSYNC_OK ? LOAD_UNREAD_MS : LOAD_FAILED_MS);
    if (status == MESHSYNC_E_END) {
        load_slot_free(cold, slot);
    } else if (status != MESHSYNC_OK) {
        load_slot_release(cold, slot);
        slot->state = MSY_COLD_FAILED;
        slot->is_withheld = status == MSY_COLD_E_WITHHELD;
    } else {
        slot->state = MSY_COLD_READY;
    }
    /* Only a scan can tell a lost object from a wrong location. */
    space->wants_scan = space->wants_scan || status == MESHSYNC_E_NOT_FOUND;
    msy_cold_note(space, MSY_COLD_LOAD, status == MESHSYNC_E_END ? MESHSYNC_OK : status, &error);
    space->news.has_loads = true;
    space->running--;
    cold->loads++;
    (void)pthread_cond_broadcast(&cold->has_ended);
}

void *msy_cold_load_main(void *user)
{
    struct msy_cold *cold = user;
    msy_cold_lock(cold);
    while (!cold->is_stopped) {
        struct msy_cold_slot *slot = load_pick(cold);
        if (slot == NULL) {
            (void)pthread_cond_wait(&cold->has_load, &cold->lock);
            continue;
        }
        load_slot(cold, slot);
        msy_cold_unlock(cold);
        cold->wake(cold->user);
        msy_cold_lock(cold);
    }
    msy_cold_unlock(cold);
    return NULL;
}
