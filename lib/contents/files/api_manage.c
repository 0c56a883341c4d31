/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that fetch and wait for contents, set rules and pins, and report the status. */
#include <meshsync/sync.h>

#include <stdio.h>

#include "files/api_cold.h"
#include "files/availability.h"
#include "files/pack_hooks.h"
#include "files/pins.h"
#include "files/references.h"
#include "files/rules.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "node/other_members.h"

/* A fetch holds its window of contents in the cache, so the window is bounded in bytes too. */
enum { MANAGE_WINDOW_BYTES = 64 << 20, MANAGE_WINDOW_COUNT_MIN = 4 };

/* ---- Lists of references ---- */

struct batch {
    const meshsync_value *values;
    size_t count, next;
    struct msy_buf roots; /* A window of the values, without those that are inline. */
    uint64_t bytes;       /* Of the contents in the window. */
    uint64_t done_bytes;  /* Of those before it. */
};

/* Validates all values before any takes effect, and counts them. Always free batch->roots. */
static meshsync_status batch_init(struct msy_content_call *call, struct batch *batch)
{
    struct msy_reference reference;
    meshsync_status status = batch->count > 0
                                 ? msy_content_given(call, MESHSYNC_OK, batch->values, "values")
                                 : MESHSYNC_OK;
    msy_buf_init(&batch->roots, &call->space->node->alloc,
                 (size_t)MSY_FILES_SLICE_ITEMS * MSY_ROOT_BYTES);
    call->progress.total_count = batch->count;
    for (size_t i = 0; i < batch->count && status == MESHSYNC_OK; i++) {
        status = msy_content_decode(&batch->values[i], &reference, &call->error);
        call->progress.total_bytes += reference.root.size;
    }
    return status == MESHSYNC_OK
               ? msy_buf_reserve(&batch->roots,
                                 (size_t)msy_files_min(batch->count, MSY_FILES_SLICE_ITEMS) *
                                     MSY_ROOT_BYTES)
               : status;
}

static void batch_append(struct batch *batch, const struct msy_content_root *root)
{
    batch->roots.len += msy_root_write(root, batch->roots.data + batch->roots.len).len;
    batch->bytes += root->size;
}

/* Makes the request for all values, in slices. Only the last slice has the request's flags. */
static meshsync_status batch_send(struct msy_content_call *call, struct batch *batch,
                                  struct msy_files_request request)
{
    const uint64_t flags = request.flags;
    struct msy_reference reference;
    meshsync_status status = batch_init(call, batch);
    for (bool is_last = false; status == MESHSYNC_OK && !is_last;) {
        msy_buf_reset(&batch->roots);
        for (; batch->next < batch->count && batch->roots.len < batch->roots.max; batch->next++) {
            if (msy_references_decode(&batch->values[batch->next], &reference)) {
                batch_append(batch, &reference.root);
            }
        }
        is_last = batch->next == batch->count;
        request.flags = is_last ? flags : 0;
        request.data = msy_buf_bytes(&batch->roots);
        /* An empty prefetch would cancel the others. */
        if (request.data.len > 0 || batch->count == 0 || request.op == MSY_FILES_PIN) {
            status = msy_requests_call(call->space, &request, NULL, 0, &call->error);
        }
        status = status == MESHSYNC_OK && !is_last ? msy_content_call_tick(call) : status;
    }
    msy_buf_fini(&batch->roots);
    return status;
}

/* Fills the window with missing contents. Those that are here need no owner, and count as done. */
static meshsync_status fetch_refill(struct msy_content_call *call, struct batch *batch)
{
    struct msy_files_space *own = NULL;
    struct msy_reference reference;
    struct msy_cstore_info info;
    meshsync_status status = msy_files_acquire(call->space, false, &own, &call->error);
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    while (status == MESHSYNC_OK && batch->next < batch->count &&
           batch->roots.len < batch->roots.max &&
           (batch->bytes < MANAGE_WINDOW_BYTES ||
            batch->roots.len / MSY_ROOT_BYTES < MANAGE_WINDOW_COUNT_MIN)) {
        status = msy_content_decode(&batch->values[batch->next++], &reference, &call->error);
        info = (struct msy_cstore_info){.is_complete = msy_reference_is_inline(&reference)};
        if (status == MESHSYNC_OK && !info.is_complete && own != NULL) {
            status = msy_cstore_info(own->store, &reference.root, &info);
        }
        if (info.is_complete && !info.is_queued) {
            call->progress.done_count += 1;
            batch->done_bytes += reference.root.size;
        } else {
            batch_append(batch, &reference.root);
        }
    }
    msy_files_release(own);
    return status;
}

static meshsync_status fetch_count_absent(struct msy_content_call *call, const struct batch *batch,
                                          size_t *absent)
{
    struct msy_files_space *own = NULL;
    struct msy_reference reference;
    struct msy_cstore_info info;
    meshsync_status status = msy_files_acquire(call->space, false, &own, &call->error);
    for (size_t i = 0; status == MESHSYNC_OK && i < batch->count; i++) {
        if (msy_references_decode(&batch->values[i], &reference) &&
            !msy_reference_is_inline(&reference)) {
            status = msy_cstore_info(own->store, &reference.root, &info);
            *absent += status == MESHSYNC_OK && !info.is_complete;
        }
    }
    msy_files_release(own);
    return status;
}

/* Counts the contents that the later ones have pushed out of the cache in *absent. */
static meshsync_status fetch_all(struct msy_content_call *call, struct batch *batch, size_t *absent)
{
    struct msy_files_request request = {.op = MSY_FILES_DEMAND};
    struct msy_content_root root;
    struct msy_cursor in;
    meshsync_status status = batch_init(call, batch);
    while (status == MESHSYNC_OK && (status = fetch_refill(call, batch)) == MESHSYNC_OK &&
           batch->roots.len > 0) {
        struct msy_files_state state = {.done_count = 0};
        size_t done = 0;
        request.data = msy_buf_bytes(&batch->roots);
        status = msy_content_call_await(call, &request, &state, sizeof state);
        call->progress.done_bytes = batch->done_bytes + state.done_bytes;
        for (msy_cursor_init(&in, request.data);
             done < state.done_count && msy_root_read(&in, &root); done++) {
            batch->done_bytes += root.size;
            batch->bytes -= root.size;
        }
        call->progress.done_count += done;
        msy_buf_consume(&batch->roots, done * MSY_ROOT_BYTES);
        if (status == MESHSYNC_OK && call->progress.done_count < batch->count) {
            status = msy_content_call_waited(call, &state);
        }
    }
    msy_buf_fini(&batch->roots);
    if (status != MESHSYNC_OK || request.data.len == 0) {
        return status;
    }
    status = msy_content_call_flush(call);
    return status == MESHSYNC_OK && batch->count > 1 ? fetch_count_absent(call, batch, absent)
                                                     : status;
}

meshsync_status meshsync_content_fetch(meshsync_space *space, const meshsync_value *values,
                                       size_t count, const meshsync_content_options *options,
                                       meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, options, 0);
    /* Those that were cached already are the oldest, so they may go although all would fit. */
    for (size_t before = SIZE_MAX; status == MESHSYNC_OK && before > 0;) {
        struct batch batch = {.values = values, .count = count};
        size_t absent = 0;
        call.progress.done_count = call.progress.total_bytes = 0;
        status = fetch_all(&call, &batch, &absent);
        if (status == MESHSYNC_OK && absent > before / 2) {
            status = msy_fail(&call.error, MESHSYNC_E_LIMIT,
                              "the files do not fit in the cache together: raise "
                              "content_bytes_max, or fetch fewer at a time");
        }
        before = absent;
    }
    return msy_content_call_end(&call, status, "fetching", error);
}

meshsync_status meshsync_content_prefetch(meshsync_space *space, const meshsync_value *values,
                                          size_t count, meshsync_error *error)
{
    struct batch batch = {.values = values, .count = count};
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    if (status == MESHSYNC_OK && (count > 0 || msy_files_space_exists(call.space))) {
        status = batch_send(&call, &batch, (struct msy_files_request){.op = MSY_FILES_PREFETCH});
    }
    return msy_content_call_end(&call, status, "prefetching", error);
}

meshsync_status meshsync_content_abandon(meshsync_space *space, const meshsync_value *values,
                                         size_t count, meshsync_error *error)
{
    struct batch batch = {.values = values, .count = count};
    struct msy_content_call call;
    const struct msy_files_request request = {.op = MSY_FILES_ABANDON,
                                              .progress = msy_content_call_work(&call)};
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status = status == MESHSYNC_OK ? msy_files_ended(batch_send(&call, &batch, request)) : status;
    return msy_content_call_end(&call, status, "abandoning the files", error);
}

/* ---- Waiting ---- */

/* Only direct peers acknowledge changes, so devices behind a hub are asked as for a content. */
static meshsync_status wait_behind_hubs(struct msy_content_call *call, const meshsync_token *token,
                                        uint32_t k)
{
    struct msy_files_request request = {.op = MSY_FILES_INDEX, .number = 1};
    struct msy_transfer_holders holders;
    struct msy_files_state state;
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    uint8_t encoded[MSY_ROOT_BYTES];
    uint32_t count = 0;
    meshsync_status status = meshsync_wait_changes((meshsync_space *)call->space->handle, token, 1,
                                                   NULL, 0, &call->error);
    status = status == MESHSYNC_OK ? msy_token_read(token, tips, &count) : status;
    if (status == MESHSYNC_OK && !msy_files_space_exists(call->space)) { /* Starts the transfer. */
        status = msy_content_call_await(call, &request, &state, sizeof state);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_content_root root = {.size = MSY_CONTENT_INLINE_BYTES_MAX + 1};
        memcpy(root.id, &tips[i].actor, sizeof tips[i].actor);
        msy_put_be64(root.id + sizeof tips[i].actor, tips[i].seq);
        request = (struct msy_files_request){.op = MSY_FILES_HOLDERS,
                                             .flags = MSY_FILES_CHANGE,
                                             .number = k,
                                             .data = msy_root_write(&root, encoded)};
        status = msy_content_call_await(call, &request, &holders, sizeof holders);
        status = status == MESHSYNC_OK && holders.retaining < k ? MESHSYNC_E_TIMEOUT : status;
    }
    return status == MESHSYNC_E_END || count == 0 ? MESHSYNC_E_TIMEOUT : status;
}

static meshsync_status wait_version(struct msy_content_call *call, const meshsync_token *token,
                                    uint32_t k)
{
    const struct msy_files_state state = {.stall = k > 0 ? MESHSYNC_STALL_COPIES
                                                         : MESHSYNC_STALL_VERSION};
    meshsync_space *handle = (meshsync_space *)call->space->handle;
    meshsync_status status = meshsync_wait_changes(handle, token, k, NULL, 0, &call->error);
    while (status == MESHSYNC_E_TIMEOUT &&
           (status = msy_content_call_waited(call, &state)) == MESHSYNC_OK) {
        status = meshsync_wait_changes(handle, token, k, NULL, MSY_FILES_SLICE_MS, &call->error);
        status = status == MESHSYNC_E_TIMEOUT && k > 1 ? wait_behind_hubs(call, token, k) : status;
    }
    return status;
}

static meshsync_status wait_until_done(struct msy_content_call *call,
                                       struct msy_files_request request)
{
    meshsync_content_progress *progress = &call->progress;
    struct msy_files_state state = {.is_done = false};
    uint8_t position[MSY_ROOT_BYTES];
    uint64_t passed = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_content_call_await(call, &request, &state, sizeof state)) == MESHSYNC_OK &&
           !state.is_done) {
        if (state.left_count > 0) {
            msy_content_advance(&progress->done_bytes, &progress->total_bytes, state.left_bytes);
            msy_content_advance(&progress->done_count, &progress->total_count, state.left_count);
        }
        if (state.position.size != 0) {
            request.data = msy_root_write(&state.position, position);
        }
        request.flags = state.stall == MESHSYNC_STALL_COPIES ? MSY_FILES_PROBE : 0;
        request.range = (struct msy_cstore_range){state.resume, state.opening};
        passed += state.done_count;
        state.activity += passed;
        status = msy_content_call_waited(call, &state);
    }
    return status;
}

meshsync_status meshsync_content_wait(meshsync_space *space, const meshsync_token *token,
                                      uint32_t k, const meshsync_content_options *options,
                                      meshsync_error *error)
{
    struct msy_content_call call;
    struct msy_files_request request = {.op = MSY_FILES_WAIT, .number = k};
    meshsync_token current;
    bool has_files = true;
    meshsync_status status =
        msy_content_call_begin(&call, space, options, MSY_CONTENT_ALLOW_COLLECTION);
    if (status == MESHSYNC_OK && k > 0) {
        status = k <= MESHSYNC_CONTENT_HOLDERS_MAX
                     ? msy_node_may_wait(call.space->node, true, &call.error)
                     : msy_fail(&call.error, MESHSYNC_E_INVALID,
                                "a wait can count at most %d peers", MESHSYNC_CONTENT_HOLDERS_MAX);
    }
    status = status == MESHSYNC_OK && token != NULL ? wait_version(&call, token, 0) : status;
    token = token != NULL && token->len == 0 && k > 0 ? NULL : token;
    if (status == MESHSYNC_OK && token == NULL && k > 0) {
        status = meshsync_space_version(space, &current, &call.error);
    }
    if (status == MESHSYNC_OK && call.options.collection != NULL) {
        meshsync_collection_info info = {.size = sizeof info};
        status = meshsync_collection_find(space, call.options.collection, &info, &call.error);
        request.name = request.scope.collection = msy_key_name(call.options.collection);
    }
    status =
        status == MESHSYNC_OK ? msy_wait_scope_find(call.space, token, &request.scope) : status;
    if (status == MESHSYNC_OK && !msy_files_space_exists(call.space)) {
        status = msy_references_exist(call.space, &has_files);
    }
    if (status == MESHSYNC_OK && has_files) {
        status = wait_until_done(&call, request);
    }
    if (status == MESHSYNC_OK && has_files && k > 0) {
        request.op = MSY_FILES_COPIES;
        status = wait_until_done(&call, request);
    }
    if (status == MESHSYNC_OK && k > 0) { /* Tiny files are in the changes. */
        status = wait_version(&call, token != NULL ? token : &current, k);
    }
    return msy_content_call_end(&call, status, "waiting for files", error);
}

/* ---- Rules and pins ---- */

/* Makes a request whose result, of `size` bytes, goes into a struct of the application. */
static meshsync_status manage_query(const meshsync_space *space,
                                    const struct msy_files_request *request, void *result,
                                    size_t size, meshsync_error *error)
{
    union {
        meshsync_content_rule rule;
        meshsync_content_pin_info pin;
        meshsync_content_peer peer;
    } full;
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status = msy_content_given(&call, status, result, "the result");
    status = status == MESHSYNC_OK ? msy_check_result(result, "the result", &call.error) : status;
    status = status == MESHSYNC_OK
                 ? msy_requests_call(call.space, request, &full, size, &call.error)
                 : status;
    status = status == MESHSYNC_OK
                 ? msy_check_write_sized(result, &full, size, "the result", &call.error)
                 : status;
    return msy_content_call_end(&call, status, "listing", error);
}

static meshsync_status manage_set_rules(struct msy_content_call *call,
                                        const meshsync_content_rule *rules, size_t count)
{
    struct msy_buf encoded;
    if (count > MESHSYNC_CONTENT_RULES_MAX) {
        return msy_fail(&call->error, MESHSYNC_E_LIMIT, "a space can have at most %d rules",
                        MESHSYNC_CONTENT_RULES_MAX);
    }
    meshsync_status status =
        count > 0 ? msy_content_given(call, MESHSYNC_OK, rules, "rules") : MESHSYNC_OK;
    msy_buf_init(&encoded, &call->space->node->alloc, MSY_RULES_BYTES_MAX);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        meshsync_content_rule rule = {.size = sizeof rule};
        status = msy_check_read_sized((const uint8_t *)rules + i * rules->size, &rule, sizeof rule,
                                      "rule", &call->error);
        status = status == MESHSYNC_OK ? msy_rules_append(&rule, &encoded, &call->error) : status;
    }
    if (status == MESHSYNC_OK) {
        const struct msy_files_request request = {
            .op = MSY_FILES_SET_RULES, .flags = MSY_FILES_DURABLE, .data = msy_buf_bytes(&encoded)};
        status = msy_requests_call(call->space, &request, NULL, 0, &call->error);
    }
    msy_buf_fini(&encoded);
    return status;
}

meshsync_status meshsync_content_set_rules(meshsync_space *space,
                                           const meshsync_content_rule *rules, size_t count,
                                           meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status = status == MESHSYNC_OK ? manage_set_rules(&call, rules, count) : status;
    return msy_content_call_end(&call, status, "setting the rules", error);
}

meshsync_status meshsync_content_rule_at(meshsync_space *space, uint32_t index,
                                         meshsync_content_rule *rule, meshsync_error *error)
{
    const struct msy_files_request request = {.op = MSY_FILES_RULE_AT, .number = index};
    return manage_query(space, &request, rule, sizeof *rule, error);
}

meshsync_status meshsync_content_pin(meshsync_space *space, const char *name,
                                     const meshsync_value *values, size_t count,
                                     meshsync_error *error)
{
    const struct msy_files_request request = {.op = MSY_FILES_PIN,
                                              .flags = MSY_FILES_DURABLE,
                                              .name = msy_key_name(name != NULL ? name : "")};
    struct batch batch = {.values = values, .count = count};
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status = msy_content_given(&call, status, name, "name");
    status =
        status == MESHSYNC_OK ? msy_content_pins_check_name(request.name, &call.error) : status;
    status = status == MESHSYNC_OK ? batch_send(&call, &batch, request) : status;
    return msy_content_call_end(&call, status, "pinning", error);
}

meshsync_status meshsync_content_unpin(meshsync_space *space, const char *name,
                                       meshsync_error *error)
{
    struct msy_content_call call;
    const struct msy_files_request request = {.op = MSY_FILES_UNPIN,
                                              .flags = MSY_FILES_DURABLE,
                                              .name = msy_key_name(name != NULL ? name : ""),
                                              .progress = msy_content_call_work(&call)};
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status = msy_content_given(&call, status, name, "name");
    status =
        status == MESHSYNC_OK ? msy_content_pins_check_name(request.name, &call.error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_requests_call(call.space, &request, NULL, 0, &call.error);
        if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_END) {
            status = msy_fail(&call.error, MESHSYNC_E_NOT_FOUND, "there is no pin \"%s\"",
                              (const char *)request.name.data);
        }
    }
    return msy_content_call_end(&call, status, "unpinning", error);
}

meshsync_status meshsync_content_pin_next(meshsync_space *space, const char *after,
                                          meshsync_content_pin_info *pin, meshsync_error *error)
{
    if (after == NULL || strlen(after) > MESHSYNC_NAME_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "after is NULL or too long: pass the name of a pin, or \"\"");
    }
    const struct msy_files_request request = {.op = MSY_FILES_PIN_NEXT,
                                              .name = msy_key_name(after)};
    return manage_query(space, &request, pin, sizeof *pin, error);
}

/* ---- Maintenance and status ---- */

static meshsync_status manage_maintain(struct msy_content_call *call, enum msy_files_op op,
                                       meshsync_content_report *report)
{
    struct msy_files_request request = {
        .op = op, .number = call->options.flags, .progress = msy_content_call_work(call)};
    meshsync_content_report full = {.size = sizeof full};
    struct msy_files_state state = {.is_done = false};
    uint8_t position[MSY_ROOT_BYTES];
    meshsync_status status = msy_content_given(call, MESHSYNC_OK, report, "report");
    status = status == MESHSYNC_OK ? msy_check_result(report, "report", &call->error) : status;
    if (status == MESHSYNC_OK && (call->options.flags & MESHSYNC_CONTENT_DROP_OLD) != 0) {
        const struct msy_files_request folders = {
            .op = MSY_FILES_FOLDER, .number = 3, .progress = request.progress};
        status = msy_requests_call(call->space, &folders, &full, sizeof full, &call->error);
    }
    while (status == MESHSYNC_OK && !state.is_done &&
           (status = msy_content_call_tick(call)) == MESHSYNC_OK &&
           (status = msy_requests_call(call->space, &request, &state, sizeof state,
                                       &call->error)) == MESHSYNC_OK) {
        call->progress.done_count = full.count += state.done_count;
        call->progress.done_bytes = full.bytes += state.done_bytes;
        call->progress.total_count = state.is_done ? full.count : state.left_count;
        call->progress.total_bytes = state.is_done ? full.bytes : state.left_bytes;
        full.damaged += state.damaged;
        request.data = msy_root_write(&state.position, position);
        request.data.len = state.position.size != 0 ? request.data.len : 0;
        request.number = state.resume;
    }
    if (status == MESHSYNC_OK) {
        status = op == MSY_FILES_VERIFY ? msy_cold_verify(call, &full)
                                        : msy_cold_await_purge(call->space, false, &call->error);
    }
    return msy_files_ended(status) == MESHSYNC_OK
               ? msy_check_write_sized(report, &full, sizeof full, "report", &call->error)
               : status;
}

/* Fails if wanted contents are absent, and no member, storage or tier could supply them. */
static meshsync_status manage_check_lost(struct msy_content_call *call)
{
    meshsync_space *handle = call->space->handle;
    struct msy_alloc *alloc = &call->space->node->alloc;
    struct {
        meshsync_content_status files;
        meshsync_cold_status cold;
    } *state = msy_new(alloc, sizeof *state);
    if (state == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    state->files.size = sizeof state->files;
    state->cold.size = sizeof state->cold;
    meshsync_status status = meshsync_content_get_status(handle, &state->files, &call->error);
    const uint64_t missing = state->files.missing_count;
    if (status == MESHSYNC_OK && missing > 0 && !msy_pack_hooks.has_storage(call->space) &&
        !msy_other_members_exist(call->space) &&
        (status = meshsync_cold_get_status(handle, &state->cold, &call->error)) == MESHSYNC_OK &&
        state->cold.state == MESHSYNC_COLD_NONE) {
        status = msy_fail(&call->error, MESHSYNC_E_STORE_CORRUPT,
                          "found %llu missing content%s, and the space has no other member; put "
                          "the files back, restore a backup, or delete their keys",
                          (unsigned long long)missing, missing == 1 ? "" : "s");
    }
    msy_free(alloc, state, sizeof *state);
    return status;
}

meshsync_status meshsync_content_verify(meshsync_space *space,
                                        const meshsync_content_options *options,
                                        meshsync_content_report *report, meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, options, 0);
    status = status == MESHSYNC_OK ? manage_maintain(&call, MSY_FILES_VERIFY, report) : status;
    status = status == MESHSYNC_OK && report->damaged == 0 ? manage_check_lost(&call) : status;
    status = status == MESHSYNC_OK ? msy_availability_verify_storage(&call, NULL, report) : status;
    return msy_content_call_end(&call, status, "verifying the files", error);
}

/* Turns the contents that await a hand-over into cache, if the space's storage holds them now. */
static meshsync_status manage_release_stored(struct msy_content_call *call)
{
    const struct msy_cstore_progress progress = msy_content_call_work(call);
    struct msy_packs *packs = NULL;
    if ((call->options.flags & MESHSYNC_CONTENT_DROP_CACHE) == 0 ||
        !msy_pack_hooks.has_storage(call->space)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_pack_hooks.open(call->space, &progress, &packs, &call->error);
    status = status == MESHSYNC_OK ? msy_pack_hooks.release(packs) : status;
    msy_pack_hooks.close(packs);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_CANCELLED && status != MESHSYNC_E_NO_MEMORY) {
        msy_log_write(&call->space->node->log, MSY_LOG_WARN, "packs",
                      "the files that await a hand-over stay on this node: %s",
                      call->error.message);
        msy_error_clear(&call->error);
        status = MESHSYNC_OK;
    }
    return status;
}

meshsync_status meshsync_content_clean(meshsync_space *space,
                                       const meshsync_content_options *options,
                                       meshsync_content_report *report, meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(
        &call, space, options,
        MESHSYNC_CONTENT_DROP_CACHE | MESHSYNC_CONTENT_DROP_REPLACED | MESHSYNC_CONTENT_DROP_OLD);
    status = status == MESHSYNC_OK ? manage_release_stored(&call) : status;
    status = status == MESHSYNC_OK ? manage_maintain(&call, MSY_FILES_CLEAN, report) : status;
    return msy_content_call_end(&call, status, "removing unused files", error);
}

/* References can arrive without a peer that announces files, such as through an earlier release.
 * An owner then starts to index them. Without an owner, they are only counted. */
static meshsync_status manage_status(struct msy_content_call *call, meshsync_content_status *out)
{
    static const struct msy_files_request query = {.op = MSY_FILES_STATUS,
                                                   .wait_ms = MSY_FILES_SLICE_MS};
    static const struct msy_files_request start = {.op = MSY_FILES_INDEX};
    struct msy_files_state state;
    bool has_files = false;
    meshsync_status status = msy_files_space_exists(call->space)
                                 ? MESHSYNC_OK
                                 : msy_references_sample(call->space, &has_files);
    if (has_files && !msy_requests_have_owner(call->space->node)) {
        return msy_references_count(call->space, out);
    }
    status = has_files ? msy_requests_call(call->space, &start, &state, sizeof state, &call->error)
                       : status;
    return status == MESHSYNC_OK
               ? msy_requests_call(call->space, &query, out, sizeof *out, &call->error)
               : status;
}

meshsync_status meshsync_content_get_status(meshsync_space *space, meshsync_content_status *status,
                                            meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status result = msy_content_call_begin(&call, space, NULL, 0);
    result = msy_content_given(&call, result, status, "status");
    meshsync_content_status *full =
        (meshsync_content_status *)msy_content_call_scratch(&call, sizeof *full, &result);
    if (result == MESHSYNC_OK) {
        result = msy_files_ended(manage_status(&call, full));
    }
    if (result == MESHSYNC_OK) {
        full->size = sizeof *full;
        (void)snprintf(full->reason, sizeof full->reason, "%s",
                       msy_content_stall_text(full->stall));
        msy_files_path(call.space, "", full->directory);
        result = msy_check_write_sized(status, full, sizeof *full, "status", &call.error);
    }
    return msy_content_call_end(&call, result, "reading the status of files", error);
}

meshsync_status meshsync_content_peer_at(meshsync_space *space, uint32_t index,
                                         meshsync_content_peer *peer, meshsync_error *error)
{
    const struct msy_files_request request = {.op = MSY_FILES_PEER_AT, .number = index};
    return manage_query(space, &request, peer, sizeof *peer, error);
}
