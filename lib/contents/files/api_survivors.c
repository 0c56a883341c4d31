/* SPDX-License-Identifier: Apache-2.0 */
/* The public function that lists the concurrent copies of erased files. */
#include <stdio.h>

#include "api/erase_targets.h"
#include "files/api_call.h"
#include "files/spaces.h"
#include "files/survivor_moves.h"
#include "files/worker.h"

/* Searches an erased place, and then each place to which its file may have been renamed. */
static meshsync_status survivors_follow(const struct msy_survivors *at,
                                        struct msy_cstore_place place,
                                        struct msy_content_call *call)
{
    struct msy_buf *trail = &at->moves->trail;
    meshsync_status status = msy_survivors_walk(at, place);
    while (status == MESHSYNC_OK && trail->len > 0) {
        struct msy_buf round = *trail; /* The walks add to the trail, which could move it. */
        msy_buf_init(trail, at->moves->alloc, SIZE_MAX / 2);
        for (size_t i = 0; i < round.len && status == MESHSYNC_OK;) {
            status = msy_survivors_walk(at, msy_survivors_next(&round, &i));
            status = status == MESHSYNC_OK ? msy_content_call_tick(call) : status;
        }
        msy_buf_fini(&round);
    }
    return status;
}

struct survivors_family {
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* The collection whose branches these are. */
    struct msy_erase_targets related;
};

/* A branch that is created, or merged into, concurrently with an erasure copies the value. */
static meshsync_status survivors_list_branches(struct msy_survivors at,
                                               struct msy_cstore_place place,
                                               struct survivors_family *family,
                                               struct msy_content_call *call)
{
    struct msy_erase_targets *related = &family->related;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_bytes_equal(place.collection, msy_key_name(family->name))) {
        msy_erase_targets_fini(at.space, related);
        *related = (struct msy_erase_targets){.count = 0};
        (void)snprintf(family->name, sizeof family->name, "%.*s", (int)place.collection.len,
                       (const char *)place.collection.data);
        status = msy_erase_targets_related(at.space, family->name, related, &call->error);
    }
    at.is_branch = true;
    for (uint32_t i = 1; status == MESHSYNC_OK && i < related->count; i++) {
        place.collection = msy_key_name(related->items[i].collection.name);
        status = msy_survivors_walk(&at, place);
    }
    return status;
}

static meshsync_status survivors_list_renames(struct msy_survivors at,
                                              struct msy_content_call *call)
{
    struct msy_alloc *alloc = &at.space->node->alloc;
    struct msy_erased erased = {.done = false};
    struct msy_buf stamp;
    struct msy_moves moves;
    struct survivors_family family = {.name = ""};
    const uint32_t space = msy_space_in(at.txn, at.space->number);
    msy_buf_init(&stamp, alloc, SIZE_MAX / 2);
    msy_moves_init(&moves, alloc, at.txn, space);
    at.moves = &moves;
    meshsync_status status = msy_erased_init(&erased, alloc, at.txn, space);
    while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        const struct msy_pathlog_change *change = erased.change;
        status = msy_content_call_tick(call);
        moves.done.count = 0; /* Other commits are concurrent with this erasure. */
        for (uint32_t i = 0; change->authorized && i < change->ops_count && status == MESHSYNC_OK;
             i++) {
            const meshsync_bytes name = change->collections[change->ops[i].collection];
            struct msy_pathlog_decoded op;
            msy_pathlog_read(change, &change->ops[i], &op);
            status = msy_survivors_stamp(&erased, &op, &stamp);
            at.stamp = msy_buf_bytes(&stamp);
            if (status == MESHSYNC_OK && stamp.len > 0 && name.len > 0) {
                const struct msy_cstore_place place = {name, op.path};
                status = survivors_follow(&at, place, call);
                status = status == MESHSYNC_OK ? survivors_list_branches(at, place, &family, call)
                                               : status;
            }
        }
    }
    msy_erased_fini(&erased);
    msy_erase_targets_fini(at.space, &family.related);
    msy_moves_fini(&moves);
    msy_buf_fini(&stamp);
    return msy_files_ended(status);
}

static meshsync_status survivors_list_noted(const struct msy_survivors *at,
                                            struct msy_cstore_use *use)
{
    struct msy_files_space *own = NULL;
    struct msy_content_root root = {.size = 0};
    meshsync_status status = msy_files_acquire(at->space, false, &own, NULL);
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    while (status == MESHSYNC_OK) {
        msy_files_take_turn(own->files);
        status = msy_files_root_next(own, MSY_ROW_SURVIVOR, &root);
        msy_files_end_turn(own->files);
        if (status != MESHSYNC_OK) {
            break;
        }
        memset(use, 0, sizeof *use);
        while (status == MESHSYNC_OK &&
               (status = msy_cstore_use_next(own->store, &root, use)) == MESHSYNC_OK) {
            status = use->replaced_ms == 0
                         ? MESHSYNC_E_EXISTS
                         : msy_survivors_search(at->space, at->txn, use, msy_bytes(NULL, 0));
            status =
                status == MESHSYNC_E_EXISTS ? msy_survivors_add(at->found, use->place) : status;
        }
        status = msy_files_ended(status);
    }
    msy_files_release(own);
    return msy_files_ended(status);
}

static meshsync_status survivors_list(struct msy_content_call *call, meshsync_survivor_fn callback,
                                      void *user)
{
    struct msy_buf found;
    struct msy_survivors at = {.space = call->space, .found = &found};
    meshsync_status status = MESHSYNC_OK;
    struct msy_cstore_use *use = msy_content_call_scratch(call, sizeof *use, &status);
    status =
        status == MESHSYNC_OK ? msy_node_begin_read(at.space->node, &at.txn, &call->error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_buf_init(&found, &at.space->node->alloc, SIZE_MAX / 2);
    status = survivors_list_renames(at, call);
    status = status == MESHSYNC_OK ? survivors_list_noted(&at, use) : status;
    msy_node_end_read(at.txn);
    for (size_t i = 0; i < found.len && status == MESHSYNC_OK;) {
        const struct msy_cstore_place place = msy_survivors_next(&found, &i);
        status = callback(user, (const char *)place.collection.data, place.path) == 0
                     ? MESHSYNC_OK
                     : MESHSYNC_E_CANCELLED;
    }
    msy_buf_fini(&found);
    return status;
}

meshsync_status meshsync_erasure_survivors(meshsync_space *space, meshsync_survivor_fn callback,
                                           void *user, meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    if (status == MESHSYNC_OK) {
        status = callback != NULL ? survivors_list(&call, callback, user)
                                  : msy_fail(&call.error, MESHSYNC_E_INVALID, "callback is NULL");
    }
    return msy_content_call_end(&call, status, "searching for copies", error);
}
