/* SPDX-License-Identifier: Apache-2.0 */
/* Waits until other devices have a version in their directories. The questions are queries for a
 * change, so that hubs of release 0.5 pass them on. */
#include "files/wait_installed.h"

#include "files/api_call.h"
#include "files/spaces.h"
#include "secure/crypto.h"

enum {
    INSTALLED_POLL_MS = 25, /* Doubles with each round, up to the maximum. */
    INSTALLED_POLL_MS_MAX = 400
};

void msy_folder_question_encode(enum msy_folder_question question, const char *collection,
                                uint8_t *id)
{
    const uint8_t key[16] = {0};
    msy_put_be64(id + MSY_QUESTION_AT, msy_hash_short(key, msy_key_name(collection)));
    id[MSY_QUESTION_AT] = (uint8_t)question;
}

struct installed_wait {
    struct msy_content_call *call;
    const char *collection;
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    uint32_t tips_count;
    struct msy_transfer_holders answer; /* To the last question. */
    /* The devices that have the folder. One that goes away before it has installed stays. */
    struct installed_device {
        uint8_t id[MESHSYNC_NODE_ID_BYTES];
        uint32_t tips; /* It has installed this many of the first tips. */
    } devices[MSY_TRANSFER_HOLDERS_MAX];
    uint32_t count, installed;
};

static meshsync_status installed_ask(struct installed_wait *wait, enum msy_folder_question question,
                                     const struct msy_tip *tip)
{
    struct msy_content_root root = {.size = MSY_CONTENT_INLINE_BYTES_MAX + 1};
    uint8_t encoded[MSY_ROOT_BYTES];
    if (tip != NULL) {
        memcpy(root.id, &tip->actor, sizeof tip->actor);
        msy_put_be64(root.id + MSY_QUESTION_SEQ_AT, tip->seq);
    }
    msy_folder_question_encode(question, wait->collection, root.id);
    struct msy_files_request request = {
        .op = MSY_FILES_HOLDERS, .flags = MSY_FILES_CHANGE, .data = msy_root_write(&root, encoded)};
    return msy_content_call_await(wait->call, &request, &wait->answer, sizeof wait->answer);
}

/* Returns NULL unless the device of this answer is known to have the folder. */
static struct installed_device *installed_find(struct installed_wait *wait, uint32_t answer)
{
    for (uint32_t i = 0; i < wait->count; i++) {
        if (memcmp(wait->devices[i].id, wait->answer.devices[answer], MESHSYNC_NODE_ID_BYTES) ==
            0) {
            return &wait->devices[i];
        }
    }
    return NULL;
}

static meshsync_status installed_survey(struct installed_wait *wait)
{
    meshsync_status status = installed_ask(wait, MSY_QUESTION_HAS_FOLDER, NULL);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < wait->answer.retaining; i++) {
        if (installed_find(wait, i) == NULL && wait->count < MSY_TRANSFER_HOLDERS_MAX) {
            memcpy(wait->devices[wait->count++].id, wait->answer.devices[i],
                   MESHSYNC_NODE_ID_BYTES);
        }
    }
    for (uint32_t tip = 0; status == MESHSYNC_OK && wait->count > 0 && tip < wait->tips_count;
         tip++) {
        status = installed_ask(wait, MSY_QUESTION_HAS_INSTALLED, &wait->tips[tip]);
        for (uint32_t i = 0; status == MESHSYNC_OK && i < wait->answer.retaining; i++) {
            struct installed_device *device = installed_find(wait, i);
            if (device != NULL && device->tips == tip) {
                wait->installed += ++device->tips == wait->tips_count;
            }
        }
    }
    return status;
}

static meshsync_status installed_time_out(struct installed_wait *wait)
{
    const struct installed_device *device = wait->devices;
    meshsync_space *space = wait->call->space;
    struct msy_store_txn *txn = NULL;
    char label[MSY_DEVICE_LABEL_BYTES];
    const meshsync_status status = msy_node_begin_read(space->node, &txn, &wait->call->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    while (device->tips == wait->tips_count) {
        device++;
    }
    (void)msy_fail(&wait->call->error, MESHSYNC_E_TIMEOUT,
                   "timed out: the files are stored, but are not all in the directory of device "
                   "%s: check the folder's status there",
                   msy_device_label(txn, msy_space_in(txn, space->number), device->id, label));
    msy_node_end_read(txn);
    return MESHSYNC_E_TIMEOUT;
}

static meshsync_status installed_await(struct installed_wait *wait, uint32_t k)
{
    struct msy_files_state state = {.stall = MESHSYNC_STALL_NONE};
    for (uint64_t pause_ms = INSTALLED_POLL_MS;;
         pause_ms += pause_ms < INSTALLED_POLL_MS_MAX ? pause_ms : 0) {
        meshsync_status status = installed_survey(wait);
        if (status == MESHSYNC_OK && (wait->installed >= k || wait->installed == wait->count)) {
            return status;
        }
        status =
            status == MESHSYNC_OK ? installed_ask(wait, MSY_QUESTION_IS_WORKING, NULL) : status;
        for (uint32_t i = 0; status == MESHSYNC_OK && i < wait->answer.retaining; i++) {
            const struct installed_device *device = installed_find(wait, i);
            state.activity += device != NULL && device->tips < wait->tips_count;
        }
        status = status == MESHSYNC_OK ? msy_content_call_waited(wait->call, &state) : status;
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_TIMEOUT && wait->installed < wait->count
                       ? installed_time_out(wait)
                       : status;
        }
        (void)msy_progress_sleep(&wait->call->space->node->progress, pause_ms);
    }
}

static meshsync_status installed_run(struct msy_content_call *call, const char *collection,
                                     uint32_t k, const meshsync_token *token)
{
    struct msy_alloc *alloc = &call->space->node->alloc;
    struct installed_wait *wait = msy_new(alloc, sizeof *wait);
    if (wait == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    wait->call = call;
    wait->collection = collection;
    meshsync_status status = msy_token_read(token, wait->tips, &wait->tips_count);
    status = status == MESHSYNC_OK && wait->tips_count > 0 ? installed_await(wait, k) : status;
    msy_free(alloc, wait, sizeof *wait);
    return status;
}

meshsync_status msy_files_wait_installed(meshsync_space *space, const char *collection, uint32_t k,
                                         const meshsync_content_options *options,
                                         meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_token token;
    meshsync_status status = msy_content_call_begin(&call, space, options, 0);
    status =
        status == MESHSYNC_OK ? msy_check_name(collection, "collection name", &call.error) : status;
    status = status == MESHSYNC_OK ? meshsync_space_version(space, &token, &call.error) : status;
    if (status == MESHSYNC_OK) {
        meshsync_content_options scoped = call.options;
        scoped.size = sizeof scoped;
        scoped.collection = collection;
        status = meshsync_content_wait(space, NULL, k, &scoped, &call.error);
        call.advanced_ms = msy_node_mono_ms(call.space->node);
    }
    if (status == MESHSYNC_OK && k > 0 && msy_files_space_exists(call.space)) {
        status = installed_run(&call, collection, k, &token);
    }
    return msy_content_call_end(&call, status, "waiting for peers", error);
}
