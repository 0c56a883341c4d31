/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses a key, and opens and syncs its temporary node. No message quotes a key. */
#include "workcopy/key_node.h"

#include <stdio.h>
#include <stdlib.h>

#include <meshsync/content.h>
#include <meshsync/space_relay.h>
#include <meshsync/storage.h>

#include "api/check_arguments.h"
#include "api/options.h"
#include "fs/fs.h"
#include "node/courier_hooks.h"
#include "node/node.h"
#include "storage/key_folder.h"
#include "system/clock.h"

enum {
    KEY_SLICE_MS = 100,
    KEY_CHECK_MS = 500, /* Hundreds of waiting jobs may share the processors of their server. */
    KEY_RETRY_MS_MAX = 2000, /* A waiting job soon takes the session that another has freed. */
    KEY_DOUBT_MS = 3000,     /* Time for another source to accept a key that one does not know. */
    KEY_QUEUE_TIMEOUTS = 120 /* A full server is busy, not dead. By default, this is an hour. */
};

struct msy_key_folder {
    struct msy_alloc alloc;
    struct msy_key_place place;
    struct msy_ticket key;
    meshsync_options options;
    meshsync_space *space; /* The object behind the handle. */
    uint64_t doubted_ms;   /* Since when all sources that answer have refused the key, or 0. */
    uint64_t passed_ms;    /* When a check last found no fault. */
    const char *kind;      /* "read" or "write", for messages. */
    char path[80];
};

/* What the peers and the relay have answered. */
struct key_sources {
    bool is_full, is_served, is_unknown, is_unlisted;
    meshsync_error problem;
};

const char *msy_key_text(const char *given)
{
    const char *text = given != NULL ? given : getenv("MESHNODE_KEY");
    return text != NULL && text[strspn(text, MSY_KEY_SEPARATORS)] != '\0' ? text : NULL;
}

/* The rights in a key's text only guide the choice among keys. Its grant decides. */
static bool key_suits(const struct msy_ticket *key, const uint8_t *space_id, bool writes)
{
    return (space_id == NULL || memcmp(key->space, space_id, sizeof key->space) == 0) &&
           (!writes || (key->role & MESHSYNC_ACTION_WRITE) != 0);
}

bool msy_key_may_write(const char *keys, const uint8_t *space_id)
{
    struct msy_ticket key;
    bool may = false;
    for (const char *at = keys;
         at != NULL && !may && *(at += strspn(at, MSY_KEY_SEPARATORS)) != '\0';
         at += strcspn(at, MSY_KEY_SEPARATORS)) {
        may = msy_read_key_decode(at, strcspn(at, MSY_KEY_SEPARATORS), &key, NULL) == MESHSYNC_OK &&
              key_suits(&key, space_id, true);
    }
    msy_ticket_wipe(&key);
    return may;
}

/* Checks all keys, and decodes the one with this index among those for the space. */
static meshsync_status key_choose(const struct msy_key_request *request, uint32_t index,
                                  struct msy_key_folder *own, meshsync_error *error)
{
    const char *chosen = NULL;
    uint32_t count = 0, matches = 0;
    for (const char *at = request->keys; *(at += strspn(at, MSY_KEY_SEPARATORS)) != '\0';
         at += strcspn(at, MSY_KEY_SEPARATORS)) {
        meshsync_error cause;
        count++;
        if (msy_read_key_decode(at, strcspn(at, MSY_KEY_SEPARATORS), &own->key, &cause) !=
            MESHSYNC_OK) {
            return msy_fail(error, cause.status, "read key %u%s is invalid: %s", (unsigned)count,
                            request->keys == msy_key_text(NULL) ? " in MESHNODE_KEY" : "",
                            cause.message);
        }
        if (key_suits(&own->key, request->space_id, request->writes) && matches++ == index) {
            chosen = at;
        }
    }
    if (request->space_id == NULL && count > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "a clone takes one read key, not %u",
                        (unsigned)count);
    }
    return chosen != NULL
               ? msy_read_key_decode(chosen, strcspn(chosen, MSY_KEY_SEPARATORS), &own->key, error)
               : msy_fail(error, MESHSYNC_E_NOT_FOUND,
                          "no read key is for '%s'; each path has its own, so list them all in "
                          "MESHNODE_KEY, separated by spaces",
                          own->path);
}

/* Keeps only the settings that suit a temporary node. */
static meshsync_status key_set_options(const meshsync_options *given, struct msy_key_folder *own,
                                       meshsync_error *error)
{
    meshsync_options all, options;
    meshsync_options_init(&options, sizeof options);
    all = options;
    if (given != NULL) {
        memcpy(&all, given, given->size < sizeof all ? given->size : sizeof all);
    }
    options.path = own->place.node;
    options.create = 2;
    options.remember = 0;
    options.retry_ms_max = KEY_RETRY_MS_MAX;
    options.log = all.log;
    options.log_user = all.log_user;
    options.log_level = all.log_level;
    options.allocate = all.allocate;
    options.allocate_user = all.allocate_user;
    options.memory_bytes_max = all.memory_bytes_max;
    options.memtable_bytes_max = all.memtable_bytes_max;
    options.store_map_bytes = all.store_map_bytes;
    options.content_bytes_max = all.content_bytes_max;
    options.snapshot_ms_max = all.snapshot_ms_max;
    options.keepalive_ms = all.keepalive_ms;
    options.clock_ahead_ms_max = all.clock_ahead_ms_max;
    options.compression = all.compression;
    options.exchange = all.exchange;
    options.proxy = all.proxy;
    options.fallback_proxy = all.fallback_proxy;
    options.no_proxy = all.no_proxy;
    return msy_options_complete(&options, &own->options, error);
}

static meshsync_status key_create_node(const struct msy_key_request *request,
                                       struct msy_key_node *out, meshsync_error *error)
{
    struct msy_key_folder *own = out->folder;
    const char *parent = request->parent != NULL ? request->parent : getenv("TMPDIR");
    meshsync_node *node = NULL;
    struct msy_thread_guard guard;
    parent = parent != NULL && parent[0] != '\0' ? parent : "/tmp";
    const int failure = msy_key_place_create(&own->place, parent);
    if (failure != 0) {
        return msy_fail_errno(error, msy_fs_status(failure), failure,
                              "cannot create a temporary folder in '%.120s'", parent);
    }
    meshsync_status status = key_set_options(request->options, own, error);
    if (status == MESHSYNC_OK) {
        msy_thread_guard_files(&guard);
        status = msy_node_open_as(&own->options, own->key.invite_seed, &node, error);
        msy_thread_unguard(&guard);
    }
    if (status == MESHSYNC_OK) {
        out->node = node->handle;
        status = msy_admin_join_key(node, &own->key, &own->space, error);
    }
    out->space = own->space != NULL ? own->space->handle : NULL;
    return status;
}

static meshsync_status key_connect(const struct msy_key_request *request,
                                   struct msy_key_node *opened, meshsync_error *error)
{
    const struct msy_ticket *key = &opened->folder->key;
    if (!opened->has_peers || (opened->writes && opened->has_read_storage)) {
        return opened->has_read_storage
                   ? MESHSYNC_OK
                   : msy_fail(
                         error, MESHSYNC_E_UNREACHABLE,
                         "neither the %s key nor the pin of '%s' has an address; give that of a "
                         "machine that shares it as a peer",
                         opened->folder->kind, opened->folder->path);
    }
    meshsync_status status = meshsync_node_start(opened->node, error);
    opened->is_started = status == MESHSYNC_OK;
    for (size_t i = 0; i < request->peers_count && status == MESHSYNC_OK; i++) {
        status = meshsync_peer_add(opened->node, request->peers[i], error);
    }
    for (uint32_t i = 0; i < key->addresses_count && status == MESHSYNC_OK; i++) {
        status = meshsync_peer_add(opened->node, key->addresses[i], error);
    }
    return status;
}

static void key_survey(const struct msy_key_node *opened, struct key_sources *sources)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    meshsync_refusal refusal = {.size = sizeof refusal};
    meshsync_space_relay relay = {.size = sizeof relay};
    sources->is_full = sources->is_served = sources->is_unknown = sources->is_unlisted = false;
    for (uint32_t i = 0; meshsync_peer_at(opened->node, i, &peer) == MESHSYNC_OK; i++) {
        bool refuses = false;
        for (uint32_t k = 0; k < peer.refusals && meshsync_peer_refusal_at(opened->node, peer.id, k,
                                                                           &refusal) == MESHSYNC_OK;
             k++) {
            refuses = refuses || refusal.direction == MESHSYNC_REFUSED_BY_PEER;
        }
        const bool may_answer =
            peer.state == MESHSYNC_PEER_GREETING ||
            (peer.state == MESHSYNC_PEER_DIALING && peer.last_error == MESHSYNC_OK);
        sources->is_unknown |= refuses;
        sources->is_full |= peer.last_error == MESHSYNC_E_LIMIT;
        sources->is_served |= !refuses && (may_answer || peer.spaces > 0 || peer.refusals > 0);
        if (peer.last_error != MESHSYNC_OK) {
            (void)msy_fail(&sources->problem, peer.last_error, "%.60s: %s", peer.address,
                           peer.state == MESHSYNC_PEER_LIVE ? "it does not have the path"
                                                            : peer.last_error_text);
        }
    }
    if (msy_courier_hooks.describe(opened->folder->space, &relay) == MESHSYNC_OK) {
        sources->is_unlisted = relay.problem_reason == MESHSYNC_REASON_READ_KEY_UNLISTED;
        sources->is_served |= relay.problem[0] == '\0';
        if (relay.problem[0] != '\0') {
            (void)msy_fail(&sources->problem, MESHSYNC_E_UNREACHABLE, "%s", relay.problem);
        }
    }
}

static meshsync_status key_check(const struct msy_key_node *opened, struct key_sources *sources,
                                 meshsync_error *error)
{
    struct msy_key_folder *own = opened->folder;
    meshsync_refusal refusal = {.size = sizeof refusal};
    const uint64_t now_ms = msy_clock_mono_ms();
    const meshsync_status status = meshsync_space_refusal(opened->space, &refusal, error);
    if (status == MESHSYNC_OK && refusal.reason >= MESHSYNC_REFUSAL_INVITER) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the %s key for '%s' was revoked; ask the path's owner for a new one",
                        own->kind, own->path);
    }
    key_survey(opened, sources);
    if (opened->has_read_storage || sources->is_served || sources->is_full ||
        !(sources->is_unknown || sources->is_unlisted)) {
        own->doubted_ms = 0;
    } else if (own->doubted_ms == 0) {
        own->doubted_ms = now_ms;
    } else if (now_ms - own->doubted_ms >= KEY_DOUBT_MS) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the %s key for '%s' %s; let the key's creator sync, or ask for a new key",
                        own->kind, own->path,
                        sources->is_unlisted ? "was revoked, or has not reached the relay"
                                             : "is unknown to the machines that answered");
    }
    own->passed_ms = now_ms;
    return status;
}

meshsync_status msy_key_node_check(const struct msy_key_node *opened, meshsync_error *error)
{
    struct key_sources sources;
    return opened->space != NULL && msy_clock_mono_ms() - opened->folder->passed_ms >= KEY_CHECK_MS
               ? key_check(opened, &sources, error)
               : MESHSYNC_OK;
}

static meshsync_status key_await(const struct msy_key_request *request,
                                 const struct msy_key_node *opened, meshsync_error *error)
{
    struct key_sources sources = {.problem.message = "no answer"};
    const uint64_t timeout_ms = request->timeout_ms;
    const uint64_t start_ms = msy_clock_mono_ms();
    uint64_t moved_ms = start_ms;
    for (uint64_t now_ms = start_ms; now_ms - moved_ms < timeout_ms; now_ms = msy_clock_mono_ms()) {
        uint64_t idle_ms = 0;
        const meshsync_status synced = meshsync_space_wait_synced(
            opened->space, now_ms - start_ms < KEY_CHECK_MS ? KEY_SLICE_MS : KEY_CHECK_MS, error);
        meshsync_status status = key_check(opened, &sources, error);
        if (status != MESHSYNC_OK || synced != MESHSYNC_E_TIMEOUT) {
            return status != MESHSYNC_OK ? status : synced;
        }
        status = request->tick(request->user);
        if (status != MESHSYNC_OK || (status = meshsync_space_transfer_idle(
                                          opened->space, 0, &idle_ms, error)) != MESHSYNC_OK) {
            return status;
        }
        if (sources.is_full && (now_ms - start_ms) / KEY_QUEUE_TIMEOUTS < timeout_ms) {
            moved_ms = now_ms;
        } else if (idle_ms != 0 && idle_ms < now_ms - moved_ms) {
            moved_ms = now_ms - idle_ms;
        }
    }
    return msy_fail(error, MESHSYNC_E_TIMEOUT,
                    "cannot get the versions of '%s' (%.110s); check that a machine shares it",
                    opened->folder->path, sources.problem.message);
}

static int32_t key_progress(void *user, const meshsync_content_progress *progress)
{
    const struct msy_key_request *request = *(const struct msy_key_request **)user;
    (void)progress;
    return request->tick(request->user) != MESHSYNC_OK;
}

/* A `url` of NULL is the key's own. */
static meshsync_status key_read_storage(const struct msy_key_request *request,
                                        struct msy_key_node *opened, const char *url)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_STORAGE_RECEIVE |
                                                       MESHSYNC_STORAGE_NO_FILES,
                                              .progress = key_progress,
                                              .user = &request,
                                              .stall_ms = request->timeout_ms};
    meshsync_error *problem = &opened->storage_problem;
    meshsync_status status =
        request->shortcut != NULL ? request->shortcut(request->user, url, problem) : MESHSYNC_E_END;
    if (status != MESHSYNC_E_END) {
        opened->took_shortcut = opened->has_read_storage = status == MESHSYNC_OK;
        return problem->status = status;
    }
    status = url != NULL ? meshsync_storage_locate(opened->space, url, problem) : MESHSYNC_OK;
    status =
        status == MESHSYNC_OK ? meshsync_storage_sync(opened->space, &options, problem) : status;
    for (int i = 1; status == MESHSYNC_E_BUSY && i < MSY_WC_MOVES_MAX; i++) {
        status = meshsync_storage_sync(opened->space, &options, problem);
    }
    opened->has_read_storage = status == MESHSYNC_OK;
    problem->status = status;
    return status;
}

static meshsync_status key_sync(const struct msy_key_request *request, struct msy_key_node *opened,
                                meshsync_error *error)
{
    static const meshsync_content_rule rules[] = {
        {.size = sizeof *rules, .want = MESHSYNC_WANT_ASK, .pattern = "//tagged"},
        {.size = sizeof *rules, .want = MESHSYNC_WANT_ASK}};
    const meshsync_error *problem = &opened->storage_problem;
    const char *own = opened->folder->key.storage, *pinned = request->pinned_storage;
    struct key_sources sources;
    meshsync_status status = meshsync_content_set_rules(opened->space, rules, 2, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = request->storage != NULL || own[0] != '\0'
                 ? key_read_storage(request, opened, request->storage)
                 : MESHSYNC_E_UNREACHABLE;
    /* The key may be older than the storage. This node only reads, and verifies what it reads. */
    if ((status == MESHSYNC_E_UNREACHABLE || status == MESHSYNC_E_NOT_FOUND) &&
        request->storage == NULL && pinned != NULL && pinned[0] != '\0' &&
        strcmp(pinned, own) != 0) {
        status = key_read_storage(request, opened, pinned);
    }
    if (opened->took_shortcut) {
        return status;
    }
    status = status != MESHSYNC_E_CANCELLED ? key_check(opened, &sources, error) : status;
    status = status == MESHSYNC_OK ? key_connect(request, opened, error) : status;
    if (status == MESHSYNC_OK && !opened->has_read_storage) {
        status = key_await(request, opened, error);
    }
    return status != MESHSYNC_OK && status != MESHSYNC_E_REFUSED &&
                   status != MESHSYNC_E_CANCELLED && problem->status != MESHSYNC_OK
               ? msy_fail_from(error, problem->status, problem, "%s", problem->message)
               : status;
}

static meshsync_status key_try(const struct msy_key_request *request, uint32_t index,
                               struct msy_key_node *out, meshsync_error *error)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_key_folder *own = out->folder = msy_new(&alloc, sizeof *own);
    if (own == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    own->alloc = alloc;
    own->place.lock_fd = -1;
    msy_text_escape(request->path != NULL ? request->path : "", own->path, sizeof own->path);
    meshsync_status status = key_choose(request, index, own, error);
    own->kind = key_suits(&own->key, NULL, true) ? "write" : "read";
    own->key.role = 0; /* A join would take it for the limit of a ticket. */
    out->writes = request->writes;
    if (own->path[0] == '\0') {
        msy_text_escape(own->key.name, own->path, sizeof own->path);
    }
    out->has_peers =
        own->key.addresses_count > 0 || own->key.has_mailbox || request->peers_count > 0;
    status = status == MESHSYNC_OK ? key_create_node(request, out, error) : status;
    status = status == MESHSYNC_OK ? key_sync(request, out, error) : status;
    if (status != MESHSYNC_OK) {
        msy_key_node_close(out);
    }
    return status;
}

meshsync_status msy_key_node_open(const struct msy_key_request *request, struct msy_key_node *out,
                                  meshsync_error *error)
{
    meshsync_status status = MESHSYNC_E_REFUSED;
    meshsync_error last = {.status = MESHSYNC_OK};
    *out = (struct msy_key_node){.node = NULL};
    if (msy_crypto_init() != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "no source of random numbers");
    }
    /* A revoked key may stand beside its replacement. */
    for (uint32_t index = 0; status == MESHSYNC_E_REFUSED; index++) {
        meshsync_error cause = {.status = MESHSYNC_OK};
        const meshsync_status result = key_try(request, index, out, &cause);
        if (result == MESHSYNC_E_NOT_FOUND && index > 0) {
            break;
        }
        status = result;
        last = cause;
    }
    return msy_check_forward(status, &last, "using a key", error);
}

void msy_key_node_close(struct msy_key_node *opened)
{
    struct msy_key_folder *own = opened->folder;
    (void)meshsync_node_close(opened->node);
    if (own != NULL) {
        struct msy_alloc alloc = own->alloc;
        msy_key_place_remove(&own->place);
        msy_ticket_wipe(&own->key);
        msy_free(&alloc, own, sizeof *own);
    }
    *opened = (struct msy_key_node){.node = NULL};
}
