/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of cases for api_fixture.h. Each case calls some public functions and then cleans up.
 */
#include "fault/api_cases.h"
#include "encrypted.h"

#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <uv.h>

#include <meshsync/basis.h>

meshsync_options case_options(struct api_world *world, const char *path)
{
    meshsync_options options = api_options(path);
    if (world->memory != NULL) {
        options.allocate = fail_memory_realloc;
        options.allocate_user = world->memory;
    }
    return options;
}

void case_pause(struct api_world *world, bool paused)
{
    if (world->source != NULL && world->source->pause != NULL) {
        world->source->pause(paused);
    }
}

/* Removes the folder of a node, if there is one. */
void case_forget(struct api_world *world, const char *path)
{
    case_pause(world, true);
    if (access(path, F_OK) == 0) {
        api_remove(path);
    }
    case_pause(world, false);
}

void case_unlink(struct api_world *world, const char *path)
{
    case_pause(world, true);
    (void)unlink(path);
    case_pause(world, false);
}

/* ---- Nodes ---- */

static meshsync_status case_options_set(struct api_world *world)
{
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    return meshsync_options_set(&options, "store_map_bytes", "64MiB", &world->error);
}

meshsync_status case_open_at(struct api_world *world, const char *path)
{
    meshsync_options options = case_options(world, path);
    meshsync_node *node = NULL;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_status status = meshsync_node_open(&options, &node, &world->error);
    if (status == MESHSYNC_OK) {
        assert_int_equal(meshsync_node_id(node, id), MESHSYNC_OK);
        assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    } else {
        assert_null(node);
    }
    return status;
}

static meshsync_status case_open_new(struct api_world *world)
{
    case_forget(world, world->files[0]);
    return case_open_at(world, world->files[0]);
}

static meshsync_status case_open_again(struct api_world *world)
{
    return case_open_at(world, world->files[0]);
}

static meshsync_status case_start_stop(struct api_world *world)
{
    meshsync_options options = case_options(world, world->files[0]);
    meshsync_node *node = NULL;
    char bound[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_status status = meshsync_node_open(&options, &node, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_start(node, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_node_listen(node, "127.0.0.1:0", bound, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_node_lan(node, NULL, "127.0.0.1", &world->error);
    }
    if (status == MESHSYNC_OK) { /* Nobody is there, nor need be the libraries. */
        status = meshsync_node_map_ports(node, "127.0.0.1", &world->error);
        status = status == MESHSYNC_E_UNSUPPORTED ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_node_meter(node, MESHSYNC_METERED_NOTES, &world->error);
    }
    if (status == MESHSYNC_OK) { /* Nobody is there. */
        status = meshsync_node_sync(node, 0, 1, NULL, &world->error);
        status = status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
    }
    (void)meshsync_node_close(node);
    return status;
}

static meshsync_status case_external(struct api_world *world)
{
    meshsync_options options = case_options(world, world->files[0]);
    meshsync_node *node = NULL;
    meshsync_status status = meshsync_node_open(&options, &node, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_start_external(node, &world->error);
    }
    if (status == MESHSYNC_OK) {
        assert_true(meshsync_node_fd(node) >= 0);
        (void)meshsync_node_timeout_ms(node);
        status = meshsync_node_process(node);
    }
    (void)meshsync_node_close(node);
    return status;
}

static void case_closed(void *user)
{
    *(bool *)user = true;
}

static meshsync_status case_on_loop(struct api_world *world)
{
    meshsync_options options = case_options(world, world->files[0]);
    meshsync_node *node = NULL;
    bool closed = false;
    uv_loop_t loop;
    assert_int_equal(uv_loop_init(&loop), 0);
    meshsync_status status = meshsync_node_open(&options, &node, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_start_on_loop(node, &loop, &world->error);
    }
    if (status == MESHSYNC_OK) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
        assert_int_equal(meshsync_node_close_async(node, case_closed, &closed), MESHSYNC_OK);
        while (!closed) {
            (void)uv_run(&loop, UV_RUN_ONCE);
        }
    } else {
        (void)meshsync_node_close(node);
    }
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    return status;
}

static int32_t case_cancel(void *user)
{
    (void)user;
    return 1;
}

/* A backup that is cancelled, or that fails earlier, leaves no file unless its removal fails. */
static meshsync_status case_interrupt(struct api_world *world)
{
    case_unlink(world, world->files[1]);
    meshsync_set_interrupt(case_cancel, NULL);
    meshsync_status status = meshsync_node_backup(world->nodes[0], world->files[1], &world->error);
    meshsync_set_interrupt(NULL, NULL);
    assert_int_not_equal(status, MESHSYNC_OK);
    const struct api_source *source = world->source;
    const bool removal_failed = world->hurt && source->words != NULL && source->fired() &&
                                strstr(source->words(), "unlink") != NULL;
    assert_true(access(world->files[1], F_OK) == -1 || removal_failed);
    return status == MESHSYNC_E_CANCELLED ? MESHSYNC_OK : status;
}

static meshsync_status case_backup(struct api_world *world)
{
    case_unlink(world, world->files[1]);
    meshsync_status status = meshsync_node_backup(world->nodes[0], world->files[1], &world->error);
    assert_int_equal(access(world->files[1], F_OK), status == MESHSYNC_OK ? 0 : -1);
    return status;
}

static meshsync_status case_share(struct api_world *world)
{
    meshsync_options options = case_options(world, world->files[0]);
    meshsync_owner_info info = {.size = sizeof info};
    meshsync_node *node = NULL;
    meshsync_status status = meshsync_node_open(&options, &node, &world->error);
    if (status == MESHSYNC_OK) {
        assert_int_equal(meshsync_node_set_log_level(node, 0, NULL), MESHSYNC_E_INVALID);
        assert_int_equal(meshsync_node_set_log_level(node, MESHSYNC_LOG_DEBUG, NULL), MESHSYNC_OK);
        status = meshsync_node_share(node, 0, &world->error);
    }
    if (status == MESHSYNC_OK) {
        assert_int_equal(meshsync_node_check(node, NULL), MESHSYNC_OK);
        status = meshsync_node_owner(node, &info, &world->error);
    }
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    return status;
}

static meshsync_status case_stats(struct api_world *world)
{
    meshsync_stats stats = {.size = sizeof stats};
    world->deep = true;
    const meshsync_status status = meshsync_node_alarm(world->nodes[0], "test", &world->error);
    return status == MESHSYNC_OK ? meshsync_node_stats(world->nodes[0], &stats) : status;
}

static meshsync_status case_outlook(struct api_world *world)
{
    meshsync_outlook outlook = {.size = sizeof outlook};
    world->deep = true;
    assert_string_equal(meshsync_series_name(MESHSYNC_SERIES_COUNT), "unknown");
    return meshsync_node_outlook(world->nodes[0], &outlook, &world->error);
}

static meshsync_status case_words(struct api_world *world)
{
    (void)world;
    meshsync_process_forked(); /* Does nothing: this process has opened its nodes itself. */
    assert_non_null(meshsync_version());
    assert_int_equal(meshsync_version_number(), MESHSYNC_VERSION_NUMBER);
    assert_non_null(meshsync_build_info());
    assert_non_null(meshsync_strerror(MESHSYNC_E_IO));
    assert_non_null(meshsync_status_name(MESHSYNC_E_IO));
    assert_non_null(meshsync_reason_name(meshsync_error_reason(NULL)));
    return MESHSYNC_OK;
}

/* ---- Reading ---- */

static meshsync_status case_gets(struct api_world *world, meshsync_snapshot *snapshot)
{
    meshsync_bytes parts[2];
    meshsync_path path = api_path(parts, "key", NULL);
    meshsync_entry entry;
    meshsync_sibling sibling;
    meshsync_status status = meshsync_get(snapshot, "r", &path, &entry, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_sibling_at(snapshot, 0, &sibling, &world->error);
    }
    if (status == MESHSYNC_OK) {
        uint8_t part[MESHSYNC_PATH_BYTES_MAX];
        size_t len = sizeof part;
        assert_int_equal(meshsync_entry_part(entry.key, 0, part, &len), MESHSYNC_OK);
        status = meshsync_set_contains(snapshot, "t", meshsync_bytes_of("key"),
                                       meshsync_bytes_of("element"), &world->error);
    }
    path = api_path(parts, "key", "field");
    return status == MESHSYNC_OK ? meshsync_get(snapshot, "m", &path, &entry, &world->error)
                                 : status;
}

static meshsync_status case_scan(struct api_world *world, meshsync_scan *scan)
{
    meshsync_entry entry;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = meshsync_scan_next(scan, &entry, &world->error);
    }
    (void)meshsync_scan_collection(scan);
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status case_snapshot_facts(struct api_world *world)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_snapshot_info info = {.size = sizeof info};
    meshsync_collection_info collection = {.size = sizeof collection};
    uint64_t keys = 0;
    meshsync_status status = meshsync_snapshot_open(world->spaces[0], &snapshot, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_hold(snapshot, &world->error);
        meshsync_snapshot_release(snapshot);
        meshsync_snapshot_let_go(snapshot);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_get_info(snapshot, &info, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_collection(snapshot, "r", &collection, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_count(snapshot, "r", &keys, &world->error);
    }
    const meshsync_bytes key = meshsync_bytes_of("key");
    if (status == MESHSYNC_OK) {
        meshsync_basis basis = {.size = sizeof basis};
        status = meshsync_snapshot_basis(snapshot, "m", &(meshsync_path){&key, 1}, &basis,
                                         &world->error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_field_secret secret = {.field = meshsync_bytes_of("field")};
        status = meshsync_snapshot_secrets(snapshot, "m", key, &secret, 1, &world->error);
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

static meshsync_status case_snapshot_shared(struct api_world *world)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_snapshot *other = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entries[2];
    size_t count = 0;
    meshsync_status status = meshsync_snapshot_open(world->spaces[0], &snapshot, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_renew(snapshot, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_resume(snapshot, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_share(snapshot, &other, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(other, "r", NULL, &scan, &world->error);
    }
    while (status == MESHSYNC_OK) {
        status = meshsync_scan_take(scan, entries, 2, &count, &world->error);
    }
    meshsync_snapshot_close(snapshot);
    meshsync_snapshot_close(other);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status case_read(struct api_world *world)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_cursor cursor;
    meshsync_scan_options options = {.size = sizeof options, .deep = 1};
    meshsync_status status = meshsync_snapshot_open(world->spaces[0], &snapshot, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_cursor(snapshot, &cursor, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = case_gets(world, snapshot);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, "m", &options, &scan, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = case_scan(world, scan);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_conflicts_open(snapshot, &scan, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = case_scan(world, scan);
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

/* ---- Writing ---- */

static meshsync_status case_put(struct api_world *world)
{
    meshsync_value value = meshsync_value_string("value");
    meshsync_token token;
    return meshsync_put(world->spaces[0], "r", meshsync_bytes_of("key"), &value, &token,
                        &world->error);
}

static meshsync_status case_put_field(struct api_world *world)
{
    meshsync_value value = meshsync_value_float(0.5);
    meshsync_bytes key = meshsync_bytes_of("single");
    return meshsync_put_field(world->spaces[0], "m", key, key, &value, NULL, &world->error);
}

static meshsync_status case_set_add(struct api_world *world)
{
    meshsync_bytes key = meshsync_bytes_of("single");
    return meshsync_set_add(world->spaces[0], "t", key, key, NULL, &world->error);
}

static meshsync_status case_set_remove(struct api_world *world)
{
    meshsync_bytes key = meshsync_bytes_of("single");
    return meshsync_set_remove(world->spaces[0], "t", key, key, NULL, &world->error);
}

static meshsync_status case_delete(struct api_world *world)
{
    return meshsync_delete(world->spaces[0], "m", meshsync_bytes_of("single"), NULL, &world->error);
}

static meshsync_status case_add(struct api_world *world)
{
    return meshsync_add(world->spaces[0], "c", meshsync_bytes_of("single"), 1, NULL, &world->error);
}

static meshsync_status case_fill(struct api_world *world, meshsync_txn *txn)
{
    meshsync_bytes parts[2];
    meshsync_path path = api_path(parts, "key", "field");
    meshsync_bytes key = meshsync_bytes_of("key");
    meshsync_value bytes = meshsync_value_bytes("12345", 5);
    meshsync_value number = meshsync_value_int(7);
    meshsync_error *error = &world->error;
    meshsync_status status = meshsync_txn_put(txn, "m", &path, &bytes, NULL, error);
    if (status == MESHSYNC_OK) {
        path = api_path(parts, "key", "gone");
        status = meshsync_txn_put(txn, "m", &path, &number, NULL, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_delete(txn, "m", &path, NULL, error);
    }
    if (status == MESHSYNC_OK) {
        path = api_path(parts, "map", NULL);
        status = meshsync_txn_touch(txn, "m", &path, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_set_remove(txn, "t", key, meshsync_bytes_of("other"), error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_set_add(txn, "t", key, meshsync_bytes_of("element"), error);
    }
    if (status == MESHSYNC_OK) {
        path = api_path(parts, "sum", NULL);
        status = meshsync_txn_add(txn, "c", &path, 1, error);
    }
    return status;
}

static meshsync_status case_look_inside(struct api_world *world, meshsync_txn *txn)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_bytes parts[2];
    meshsync_path path = api_path(parts, "key", "field");
    meshsync_entry entry;
    meshsync_status status = meshsync_txn_snapshot(txn, &snapshot, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, "m", &path, &entry, &world->error);
        meshsync_snapshot_close(snapshot);
    }
    return status;
}

/* What is acknowledged is counted; what may or may not be there as well. */
static void case_count(struct api_world *world, meshsync_status status)
{
    if (status == MESHSYNC_OK) {
        world->added += 1;
    } else if (status == MESHSYNC_E_IO || status == MESHSYNC_E_TIMEOUT) {
        world->unknown += 1;
    }
}

static meshsync_status case_txn(struct api_world *world)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(world->spaces[0], &txn, &world->error);
    if (status == MESHSYNC_OK) {
        status = case_fill(world, txn);
    }
    if (status == MESHSYNC_OK) {
        status = case_look_inside(world, txn);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    status = meshsync_txn_commit(txn, NULL, NULL, &world->error);
    case_count(world, status);
    return status;
}

struct case_answer {
    sem_t said;
    meshsync_status status;
};

static void case_said(void *user, meshsync_status status, const meshsync_token *token,
                      const meshsync_error *error)
{
    struct case_answer *answer = user;
    (void)token;
    assert_true(status == MESHSYNC_OK || error->message[0] != '\0');
    answer->status = status;
    (void)sem_post(&answer->said);
}

static meshsync_status case_txn_async(struct api_world *world)
{
    meshsync_txn *txn = NULL;
    struct case_answer answer;
    assert_int_equal(sem_init(&answer.said, 0, 0), 0);
    meshsync_status status = meshsync_txn_begin(world->spaces[0], &txn, &world->error);
    if (status == MESHSYNC_OK) {
        status = case_fill(world, txn);
        if (status != MESHSYNC_OK) {
            meshsync_txn_abort(txn);
        }
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_commit_async(txn, NULL, case_said, &answer, &world->error);
        if (status == MESHSYNC_OK) {
            while (sem_wait(&answer.said) != 0) {
                /* A signal. */
            }
            status = answer.status;
            world->deep = true; /* The words went to the callback. */
        }
        case_count(world, status);
    }
    (void)sem_destroy(&answer.said);
    return status;
}

static meshsync_status case_txn_queued(struct api_world *world)
{
    meshsync_txn *txn = NULL;
    meshsync_queue *queue = NULL;
    meshsync_event event = {0};
    meshsync_status status =
        meshsync_queue_open(world->nodes[0], NULL, NULL, &queue, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_begin(world->spaces[0], &txn, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = case_fill(world, txn);
        if (status != MESHSYNC_OK) {
            meshsync_txn_abort(txn);
        }
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_commit_queued(txn, NULL, queue, 7, &world->error);
        while (status == MESHSYNC_OK && event.type != MESHSYNC_EVENT_COMMITTED) {
            status = meshsync_queue_next(queue, API_WAIT_MS, &event, &world->error);
        }
        if (status == MESHSYNC_OK) {
            status = (meshsync_status)event.value.integer;
            world->deep = true; /* The words are in the event. */
        }
        case_count(world, status);
    }
    meshsync_queue_close(queue);
    return status;
}

/* ---- Events ---- */

static meshsync_status case_feed(struct api_world *world)
{
    meshsync_feed *feed = NULL;
    meshsync_event event;
    meshsync_feed_options options = {.size = sizeof options};
    meshsync_cursor now;
    meshsync_status status = meshsync_space_cursor(world->spaces[0], &now, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_feed_open(world->spaces[0], &options, &feed, &world->error);
    }
    for (int i = 0; i < 3 && status == MESHSYNC_OK; i++) {
        status = meshsync_feed_next(feed, 0, &event, &world->error);
    }
    meshsync_feed_close(feed);
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

static void case_event(void *user, meshsync_node *node, const meshsync_event *event)
{
    (void)node;
    if (event->type == MESHSYNC_EVENT_END) {
        (void)sem_post((sem_t *)user);
    }
}

static meshsync_status case_watch(struct api_world *world)
{
    meshsync_watch *watch = NULL;
    meshsync_feed_options options = {.size = sizeof options, .from_now = 1};
    sem_t ended;
    assert_int_equal(sem_init(&ended, 0, 0), 0);
    meshsync_status status =
        meshsync_watch_start(world->spaces[0], &options, case_event, &ended, &watch, &world->error);
    if (status == MESHSYNC_OK) {
        meshsync_watch_stop(watch);
        while (sem_wait(&ended) != 0) {
            /* A signal. */
        }
    }
    (void)sem_destroy(&ended);
    return status;
}

static meshsync_status case_queue(struct api_world *world)
{
    meshsync_queue *queue = NULL;
    meshsync_event event;
    meshsync_feed_options options = {.size = sizeof options};
    meshsync_status status =
        meshsync_queue_open(world->nodes[0], world->spaces[0], &options, &queue, &world->error);
    if (status == MESHSYNC_OK) {
        assert_true(meshsync_queue_fd(queue) >= 0);
        assert_int_equal(meshsync_queue_wake(queue), MESHSYNC_OK);
        status = meshsync_queue_next(queue, 0, &event, &world->error);
    }
    meshsync_queue_close(queue);
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

static int32_t case_merge(void *user, const meshsync_sibling *siblings, uint32_t count,
                          meshsync_merge_out *out)
{
    (void)user;
    out->value = siblings[count - 1].value;
    return 0;
}

static meshsync_status case_merges(struct api_world *world)
{
    char name[32];
    (void)snprintf(name, sizeof name, "merge%llu", (unsigned long long)++world->number);
    meshsync_status status =
        meshsync_merge_register(world->nodes[0], name, 1, case_merge, NULL, &world->error);
    return status == MESHSYNC_OK ? meshsync_merge_self_test(case_merge, NULL, 2, 1, &world->error)
                                 : status;
}

/* ---- Others ---- */

static meshsync_status case_peers(struct api_world *world)
{
    const char *nowhere = "127.0.0.1:1";
    meshsync_status status = meshsync_peer_add(world->nodes[0], nowhere, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_peer_remove(world->nodes[0], nowhere, &world->error);
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status;
}

/* A new node dials one of the two, and one of them takes the link; while nothing works, it does not
 * in time. */
static meshsync_status case_dial(struct api_world *world)
{
    const struct timespec moment = {.tv_nsec = 1000000};
    meshsync_options options = case_options(world, world->files[0]);
    meshsync_peer_info info = {.size = sizeof info};
    meshsync_node *node = NULL;
    meshsync_status status = meshsync_node_open(&options, &node, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_start(node, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_peer_add(node, world->address, &world->error);
    }
    for (uint32_t ms = 0; status == MESHSYNC_OK && info.last_heard_ms == 0; ms++) {
        meshsync_status looked = meshsync_peer_at(node, 0, &info);
        if (ms >= world->patience_ms) {
            status = MESHSYNC_E_TIMEOUT;
        }
        assert_true(looked == MESHSYNC_OK || looked == MESHSYNC_E_END || world->hurt);
        (void)nanosleep(&moment, NULL);
    }
    (void)meshsync_node_close(node);
    return status;
}

static meshsync_status case_peer_at(struct api_world *world)
{
    meshsync_peer_info info = {.size = sizeof info};
    world->deep = true;
    meshsync_refusal refusal = {.size = sizeof refusal};
    meshsync_status status = meshsync_space_refusal(world->spaces[0], &refusal, &world->error);
    if (status == MESHSYNC_OK) {
        assert_string_equal(meshsync_refusal_name(refusal.reason), "none");
        status = meshsync_peer_at(world->nodes[0], 0, &info);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_peer_refusal_at(world->nodes[0], info.id, 0, &refusal);
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status case_space_peer_at(struct api_world *world)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    world->deep = true;
    meshsync_status status = meshsync_space_peer_at(world->spaces[0], 0, &peer, &world->error);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status case_space_transfer_idle(struct api_world *world)
{
    uint64_t idle_ms = 0;
    return meshsync_space_transfer_idle(world->spaces[0], 1, &idle_ms, &world->error);
}

static meshsync_status case_member_at(struct api_world *world)
{
    meshsync_member_info info = {.size = sizeof info};
    world->deep = true;
    meshsync_status status = meshsync_member_at(world->nodes[0], 0, &info);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* What one commits comes to the other, through whatever failed on the way; while nothing works, it
 * does not come in time. */
static meshsync_status case_sync(struct api_world *world)
{
    meshsync_token token;
    meshsync_value value = meshsync_value_int((int64_t)++world->number);
    meshsync_status status = meshsync_put(world->spaces[1], "r", meshsync_bytes_of("sync"), &value,
                                          &token, &world->error);
    return status == MESHSYNC_OK
               ? meshsync_wait(world->spaces[0], &token, 0, world->patience_ms, &world->error)
               : status;
}

/* The other says that it has what is here. */
static meshsync_status case_wait_peer(struct api_world *world)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_status status = meshsync_node_id(world->nodes[1], id);
    status = status == MESHSYNC_OK ? meshsync_wait_changes(world->spaces[0], NULL, 1, id,
                                                           world->patience_ms, &world->error)
                                   : status;
    return status == MESHSYNC_OK
               ? meshsync_wait_peer(world->spaces[0], NULL, id, world->patience_ms, &world->error)
               : status;
}

/* Digests take seconds to come, and two nodes have no two peers. */
static meshsync_status case_wait_agreed(struct api_world *world)
{
    const meshsync_status status =
        meshsync_wait_agreed(world->spaces[0], NULL, 2, 0, &world->error);
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

/* Takes the result of a wait from the queue, and closes that. */
static meshsync_status case_reached(struct api_world *world, meshsync_queue *queue,
                                    meshsync_status status)
{
    meshsync_event event = {0};
    while (status == MESHSYNC_OK && event.type != MESHSYNC_EVENT_REACHED) {
        status = meshsync_queue_next(queue, API_WAIT_MS, &event, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = (meshsync_status)event.value.integer;
        world->deep = true; /* The words are in the event. */
    }
    meshsync_queue_close(queue);
    return status;
}

/* The same, as events. */
static meshsync_status case_wait_queued(struct api_world *world)
{
    meshsync_queue *queue = NULL;
    meshsync_status status =
        meshsync_queue_open(world->nodes[0], NULL, NULL, &queue, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_wait_queued(world->spaces[0], NULL, 0, world->patience_ms, queue, 7,
                                      &world->error);
    }
    return case_reached(world, queue, status);
}

static meshsync_status case_wait_peer_queued(struct api_world *world)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_queue *queue = NULL;
    meshsync_status status = meshsync_node_id(world->nodes[1], id);
    if (status == MESHSYNC_OK) {
        status = meshsync_queue_open(world->nodes[0], NULL, NULL, &queue, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_wait_peer_queued(world->spaces[0], NULL, id, world->patience_ms, queue, 7,
                                           &world->error);
    }
    return case_reached(world, queue, status);
}

const struct api_case api_cases[] = {
    {"meshsync_options_init meshsync_options_set", case_options_set},
    {"meshsync_node_open meshsync_node_close meshsync_node_id", case_open_new},
    {"meshsync_node_open", case_open_again},
    {"meshsync_node_start meshsync_node_listen meshsync_node_lan meshsync_node_map_ports "
     "meshsync_node_meter meshsync_node_sync",
     case_start_stop},
    {"meshsync_node_start_external meshsync_node_fd meshsync_node_timeout_ms meshsync_node_process",
     case_external},
    {"meshsync_node_start_on_loop meshsync_node_close_async", case_on_loop},
    {"meshsync_set_interrupt", case_interrupt},
    {"meshsync_node_backup", case_backup},
    {"meshsync_restore", case_restore},
    {"meshsync_known_peers", case_known_peers},
    {"meshsync_node_share meshsync_node_owner meshsync_node_check meshsync_node_set_log_level",
     case_share},
    {"meshsync_shrink meshsync_migrate", case_shrink},
    {"meshsync_key_protect meshsync_key_unprotect meshsync_encrypt meshsync_shrink_with "
     "meshsync_known_peers_with meshsync_node_key_info meshsync_node_unlock_key "
     "meshsync_private_read meshsync_private_write meshsync_private_locked meshsync_private_lost "
     "meshsync_private_copy_id meshsync_private_update meshsync_private_is_open "
     "meshsync_restore_into meshsync_key_inspect meshsync_salvage meshsync_node_journal_damage",
     case_encryption},
    {"meshsync_report_set meshsync_report_at meshsync_snapshot_open_beside", case_fleet},
    {"meshsync_ticket_id meshsync_space_resync", case_ticket_and_resync},
    {"meshsync_key_rotate meshsync_key_discard", case_rotate},
    {"meshsync_set_aside", case_set_aside},
    {"meshsync_node_stats meshsync_node_alarm", case_stats},
    {"meshsync_node_outlook meshsync_series_name", case_outlook},
    {"meshsync_version meshsync_version_number meshsync_build_info "
     "meshsync_strerror meshsync_status_name meshsync_reason_name meshsync_error_reason",
     case_words},
    {"meshsync_process_forked", case_words},
    {"meshsync_space_create meshsync_space_leave", case_space},
    {"meshsync_local_ensure meshsync_local_at", case_local},
    {"meshsync_bundle_adopt", case_adopt},
    {"meshsync_space_join", case_space_join},
    {"meshsync_space_find meshsync_space_get_info meshsync_space_name meshsync_space_node "
     "meshsync_space_id",
     case_space_look},
    {"meshsync_space_at", case_space_at},
    {"meshsync_access_next meshsync_access_explain", case_access},
    {"meshsync_space_create_with meshsync_access_grant meshsync_access_revoke "
     "meshsync_access_invited meshsync_access_replace meshsync_access_recover "
     "meshsync_access_replace_with meshsync_access_recover_with meshsync_rotation_step_at "
     "meshsync_access_previous_at meshsync_access_inherited_at meshsync_access_current "
     "meshsync_access_next_key meshsync_invite_next_open meshsync_access_next_ticket "
     "meshsync_access_next_excluded meshsync_access_replace_flags meshsync_access_recover_flags "
     "meshsync_invite_withdraw_flags "
     "meshsync_decision_next meshsync_invite_create meshsync_invite_next meshsync_invite_withdraw",
     case_decide},
    {"meshsync_space_upgrade meshsync_space_upgrade_to meshsync_access_set_name "
     "meshsync_read_key_create meshsync_write_key_create meshsync_read_key_revoke",
     case_upgrade},
    {"meshsync_space_invite meshsync_ticket_address_at", case_invite},
    {"meshsync_collection_create meshsync_collection_set_priority meshsync_collection_at "
     "meshsync_collection_find meshsync_collection_ensure meshsync_collection_set_fields "
     "meshsync_collection_field_at",
     case_collection},
    {"meshsync_space_digest", case_digest},
    {"meshsync_space_verify meshsync_space_verify_watched", case_verify},
    {"meshsync_space_version meshsync_token_format meshsync_token_parse meshsync_wait "
     "meshsync_space_wait_synced meshsync_space_catch_up_get meshsync_space_assume_caught_up "
     "meshsync_contact_list meshsync_peer_is_configured",
     case_version},
    {"meshsync_put meshsync_bytes_of meshsync_value_string", case_put},
    {"meshsync_put_field meshsync_value_float", case_put_field},
    {"meshsync_set_add", case_set_add},
    {"meshsync_set_remove", case_set_remove},
    {"meshsync_delete", case_delete},
    {"meshsync_add", case_add},
    {"meshsync_value_bool meshsync_value_nil meshsync_value_json meshsync_value_msgpack "
     "meshsync_value_pack meshsync_hex_format meshsync_hex_parse meshsync_cursor_format "
     "meshsync_cursor_parse meshsync_time_parse meshsync_duration_parse meshsync_secret_normalize",
     api_case_forms},
    {"meshsync_dtype_bytes meshsync_dtype_name meshsync_array_pack meshsync_array_read "
     "meshsync_row_pack meshsync_row_read",
     api_case_array},
    {"meshsync_txn_begin meshsync_txn_put meshsync_txn_delete meshsync_txn_touch "
     "meshsync_txn_set_add meshsync_txn_set_remove meshsync_txn_add meshsync_txn_snapshot "
     "meshsync_txn_commit meshsync_txn_abort meshsync_value_bytes meshsync_value_int",
     case_txn},
    {"meshsync_txn_commit_async", case_txn_async},
    {"meshsync_txn_commit_queued", case_txn_queued},
    {"meshsync_snapshot_hold meshsync_snapshot_let_go meshsync_snapshot_get_info "
     "meshsync_snapshot_collection meshsync_snapshot_count meshsync_snapshot_release "
     "meshsync_snapshot_basis meshsync_snapshot_secrets",
     case_snapshot_facts},
    {"meshsync_snapshot_renew meshsync_snapshot_resume meshsync_snapshot_share meshsync_scan_take",
     case_snapshot_shared},
    {"meshsync_snapshot_open meshsync_snapshot_close meshsync_snapshot_cursor meshsync_get "
     "meshsync_sibling_at meshsync_set_contains meshsync_scan_open meshsync_scan_next "
     "meshsync_scan_close meshsync_scan_collection meshsync_conflicts_open meshsync_entry_part",
     case_read},
    {"meshsync_feed_open meshsync_feed_next meshsync_feed_close meshsync_space_cursor", case_feed},
    {"meshsync_txn_explain meshsync_snapshot_open_at meshsync_history_open meshsync_history_next "
     "meshsync_history_close meshsync_version_locate meshsync_history_open_kept "
     "meshsync_history_locate",
     api_case_history},
    {"meshsync_collection_set_policy meshsync_collection_get_policy", api_case_policy},
    {"meshsync_txn_set_ttl meshsync_txn_set_due meshsync_entry_due meshsync_snapshot_ended",
     api_case_expiry},
    {"meshsync_transact meshsync_txn_begin_checked meshsync_txn_retry meshsync_txn_retry_for "
     "meshsync_txn_pause_reads meshsync_txn_resume_reads meshsync_txn_attach "
     "meshsync_txn_discard",
     api_case_transact},
    {"meshsync_diff_open meshsync_diff_next meshsync_diff_close", api_case_diff},
    {"meshsync_tag_create meshsync_tag_alias meshsync_tag_warn meshsync_tag_next "
     "meshsync_tag_check meshsync_tag_delete meshsync_tag_create_checked "
     "meshsync_tag_create_anyway meshsync_tag_alias_anyway",
     api_case_tags},
    {"meshsync_undo", api_case_undo},
    {"meshsync_table_open meshsync_table_close meshsync_table_get_info meshsync_table_get "
     "meshsync_table_next meshsync_cache_select meshsync_table_decode meshsync_table_put "
     "meshsync_table_key_pack meshsync_table_key_read meshsync_table_drop meshsync_table_inspect "
     "meshsync_table_copy_columns meshsync_table_add_column meshsync_table_rename_column "
     "meshsync_table_drop_column meshsync_table_ancestors meshsync_table_column_ordered "
     "meshsync_table_make_nullable",
     api_case_table},
    {"meshsync_type_parse meshsync_type_format meshsync_type_text meshsync_type_members "
     "meshsync_cell_null meshsync_cell_bool "
     "meshsync_cell_int meshsync_cell_float meshsync_cell_string meshsync_cell_vector "
     "meshsync_cell_json meshsync_cell_text meshsync_cell_parse",
     api_case_cells},
    {"meshsync_table_load meshsync_table_to_arrow meshsync_table_stream "
     "meshsync_table_stream_check",
     api_case_arrow},
    {"meshsync_txn_set_load", api_case_own_load},
    {"meshsync_space_compact meshsync_erase meshsync_snapshot_erased meshsync_erasable_next "
     "meshsync_erasure_survivors meshsync_cache_get_state meshsync_cache_expiries "
     "meshsync_cache_uncommitted meshsync_erasure_paths",
     api_case_compact},
    {"meshsync_watch_start meshsync_watch_stop", case_watch},
    {"meshsync_queue_open meshsync_queue_fd meshsync_queue_next meshsync_queue_wake "
     "meshsync_queue_close",
     case_queue},
    {"meshsync_merge_register meshsync_merge_self_test", case_merges},
    {"meshsync_validator_register meshsync_snapshot_use_rules meshsync_txn_use_rules "
     "meshsync_quarantine_open meshsync_scan_reason meshsync_validator_set_default",
     case_rules},
    {"meshsync_bundle_create meshsync_bundle_request meshsync_bundle_apply "
     "meshsync_bundle_apply_trusted",
     case_bundle},
    {"meshsync_peer_add meshsync_peer_remove", case_peers},
    {"meshsync_peer_add", case_dial},
    {"meshsync_peer_at meshsync_peer_refusal_at meshsync_space_refusal meshsync_refusal_name",
     case_peer_at},
    {"meshsync_space_transfer_idle", case_space_transfer_idle},
    {"meshsync_space_peer_at", case_space_peer_at},
    {"meshsync_member_at", case_member_at},
    /* This wait comes first, so that the peer catches up before each failure would restart it. */
    {"meshsync_wait_peer meshsync_wait_changes", case_wait_peer},
    {"meshsync_wait", case_sync},
    {"meshsync_wait_agreed", case_wait_agreed},
    {"meshsync_wait_queued", case_wait_queued},
    {"meshsync_wait_peer_queued", case_wait_peer_queued},
    /* These come last, because they start the content worker. */
    {"meshsync_content_create meshsync_content_write meshsync_content_finish "
     "meshsync_content_discard meshsync_content_sync meshsync_content_describe "
     "meshsync_content_open meshsync_content_read meshsync_content_close meshsync_content_save"
     " meshsync_content_add meshsync_content_get_info",
     api_case_content_local},
    {"meshsync_content_set_rules meshsync_content_rule_at meshsync_content_pin "
     "meshsync_content_abandon meshsync_content_pin_next meshsync_content_unpin "
     "meshsync_content_verify "
     "meshsync_content_clean meshsync_content_get_status meshsync_content_peer_at",
     api_case_content_manage},
    {"meshsync_spool_write meshsync_spool_read meshsync_local_read meshsync_folder_watch_text",
     api_case_spool},
    {"meshsync_content_prefetch_range "
     "meshsync_content_prefetch meshsync_content_fetch meshsync_content_wait "
     "meshsync_wait_commit "
     "meshsync_content_ready",
     api_case_content_fetch},
    {"meshsync_bundle_create_with meshsync_bundle_apply_with meshsync_node_backup_with "
     "meshsync_restore_with",
     case_archives},
    {"meshsync_folder_add meshsync_folder_remove meshsync_folder_sync meshsync_folder_list "
     "meshsync_folder_get meshsync_folder_release meshsync_folder_restore meshsync_folder_approve "
     "meshsync_folder_publish meshsync_folder_at meshsync_folder_get_info meshsync_file_key "
     "meshsync_file_path meshsync_folder_verify meshsync_folder_stall_at meshsync_folder_expect "
     "meshsync_folder_wait",
     case_folder},
    {"meshsync_workcopy_push meshsync_workcopy_report_free", case_push},
    {case_pushed_functions, case_pushed},
    {"meshsync_storage_add meshsync_storage_remove meshsync_storage_locate meshsync_storage_sync "
     "meshsync_storage_get meshsync_storage_unconfirmed_at meshsync_storage_confirm "
     "meshsync_storage_register meshsync_storage_wait meshsync_storage_recover "
     "meshsync_storage_drain meshsync_storage_abandon",
     case_storage},
    {"meshsync_mailbox_create meshsync_mailbox_ticket meshsync_mailbox_set_quota "
     "meshsync_mailbox_delete meshsync_mailbox_get_info meshsync_mailbox_next "
     "meshsync_mailbox_repair",
     case_mailbox},
    {"meshsync_space_relay_add meshsync_space_relay_get meshsync_space_relay_remove "
     "meshsync_space_relay_wait",
     case_space_relay},
    {"meshsync_cold_attach meshsync_cold_get_status meshsync_cold_flush "
     "meshsync_cold_count_erased_spaces meshsync_cold_abandon",
     api_case_cold},
};
const uint32_t api_cases_count = sizeof api_cases / sizeof api_cases[0];
