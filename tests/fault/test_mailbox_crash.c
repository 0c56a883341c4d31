/* SPDX-License-Identifier: Apache-2.0 */
/* After a kill, a power loss or a full disk at any write, a relay has everything that it
 * acknowledged, nothing in part, and no file that it cannot free. */
#include <stdlib.h>
#include <sys/stat.h>

#include "fault/disk.h"
#include "unit/relay/mailbox_kit.h"

enum { LARGE = POST_MIB + 9, STEPS = 7, BLOB = 9000 };
/* The size of all envelopes after each number of steps, plus 1 while the blob exists. */
static const uint64_t states[STEPS + 1] = {0,           100,   101,   LARGE + 101,
                                           LARGE + 301, 70201, 70200, 70500};

/* Every fourth point is tried, and all of them with MESHSYNC_KILL_STRIDE=1. */
static int32_t stride(void)
{
    const char *text = getenv("MESHSYNC_KILL_STRIDE");
    return text != NULL && strcmp(text, "1") == 0 ? 1 : 4;
}

static meshsync_status step(struct msy_mailbox *client, uint64_t number)
{
    static const size_t sizes[STEPS] = {100, 0, LARGE, 200, 70000, 0, 300};
    return number == 1   ? post_put_blob(client, BLOB)
           : number == 5 ? msy_mailbox_blobs_drop(client, post_name(BLOB), 1, UINT64_MAX, 0, NULL)
                         : post_put(client, sizes[number], number == 4 ? 3 : 0);
}

/* Checks the state, completes the steps, and deletes the mailbox. */
static void finish(struct post *post, uint64_t done)
{
    meshsync_error error;
    struct msy_mailbox *client = post_client(post, 0);
    const uint64_t state = post_read(client, NULL) + post_get_blob(client, BLOB);
    done += done < STEPS && state == states[done + 1];
    assert_int_equal(state, states[done]);
    assert_int_equal(client->state.blob_drops, done > 5); /* None was found damaged. */
    for (; done < STEPS; done++) {
        assert_int_equal(step(client, done), MESHSYNC_OK);
    }
    assert_int_equal(post_read(client, NULL), states[STEPS]);
    API_OK(meshsync_mailbox_delete(post->node, "m", &error));
    assert_int_equal(post_file_bytes(post), 0);
}

static void test_kill_and_power_loss(void **state)
{
    struct post *post = post_open(8 * POST_MIB);
    struct disk_random random = {1};
    struct disk_fates fates = {0};
    char folder[API_PATH_BYTES_MAX];
    uint64_t done = 0;
    (void)state;
    post_stop(post);
    api_join(folder, post->folder, "mailboxes");
    struct disk *disk = disk_record(folder, DISK_HONEST);
    assert_non_null(disk);
    const int32_t first = disk_events_count(disk); /* These describe the existing files. */
    post_start(post);
    for (uint64_t i = 0; i < STEPS; i++) {
        assert_int_equal(step(post_client(post, 0), i), MESHSYNC_OK);
        disk_mark(i + 1);
    }
    post_stop(post);
    disk_stop();
    for (int32_t at = first; at < disk_events_count(disk); at++) {
        const struct disk_event *event = disk_event_at(disk, at);
        done = event->kind == DISK_MARK ? event->offset : done;
        if (event->kind != DISK_MARK && at % stride() != 0) {
            continue;
        }
        for (int kills = 0; kills <= (event->kind < DISK_SYNCED); kills++) {
            api_remove(folder);
            assert_int_equal(mkdir(folder, 0700), 0);
            assert_true(kills ? disk_rebuild_cached(disk, at + 1, folder)
                              : disk_rebuild(disk, at + 1, &random, &fates, folder));
            post_start(post);
            finish(post, done);
            post_stop(post);
        }
    }
    assert_true(done == STEPS && fates.dropped > 0);
    disk_free(disk);
    post_close(post);
}

static void test_full_disk(void **state)
{
    uint64_t refusals = 0;
    bool was_full = true;
    (void)state;
    for (uint64_t n = 1; was_full; n += (uint64_t)stride()) {
        struct post *post = post_open(8 * POST_MIB);
        meshsync_status status = MESHSYNC_OK;
        uint64_t done = 0;
        interpose_full_at(post->folder, n);
        while (done < STEPS && (status = step(post_client(post, 0), done)) == MESHSYNC_OK) {
            done += 1;
        }
        assert_true(done == STEPS || status == MESHSYNC_E_DISK_FULL || status == MESHSYNC_E_IO);
        refusals += status == MESHSYNC_E_DISK_FULL;
        (void)post_read(post_client(post, 1), NULL); /* Reading needs no space. */
        was_full = interpose_is_full();
        interpose_make_room();
        finish(post, done);
        post_close(post);
    }
    assert_true(refusals > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_kill_and_power_loss),
                                       cmocka_unit_test(test_full_disk)};
    interpose_fast_syncs(true);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
