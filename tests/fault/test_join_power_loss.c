/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a node still knows its peers if power is lost just after it joined a space. Checks 200
 * possible disk states (see disk.h). The test must also detect a disk that does not sync
 * directories. MESHSYNC_SEED reproduces a run.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fault/disk.h"
#include "net/address_file.h"

enum { JOIN_STATES = 200 };

static const char join_address[] = "127.0.0.1:9"; /* Nobody is asked: the node is not started. */

/* In how many states the address is gone. */
static int join_lost(enum disk_lie lie, const char *ticket, uint64_t seed)
{
    char place[API_PATH_BYTES_MAX];
    char folder[API_PATH_BYTES_MAX];
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_space *space = NULL;
    struct msy_alloc alloc;
    struct disk_fates fates = {0};
    struct disk_random random = {seed};
    int lost = 0;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    api_folder(place);
    api_join(folder, place, "n");
    struct disk *disk = disk_record(place, lie);
    assert_non_null(disk);
    meshsync_node *node = api_open(folder);
    API_OK(meshsync_space_join(node, ticket, "s", &space, &error));
    int32_t cut = disk_events_count(disk);
    disk_stop();
    API_OK(meshsync_node_close(node));
    for (int i = 0; i < JOIN_STATES; i++) {
        char state[API_PATH_BYTES_MAX];
        api_folder(state);
        assert_true(disk_rebuild(disk, cut, &random, &fates, state));
        api_join(folder, state, "n");
        struct msy_addrfile *remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
        assert_non_null(remember);
        lost += msy_addrfile_peer_at(remember, 0, text) && strcmp(text, join_address) == 0 ? 0 : 1;
        msy_addrfile_free(remember, &alloc);
        api_remove(state);
    }
    disk_free(disk);
    api_remove(place);
    return lost;
}

static void test_peers_are_known_after_a_cut(void **state)
{
    (void)state;
    char folder[API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_error error = {0};
    const char *given = getenv("MESHSYNC_SEED");
    uint64_t seed = given != NULL ? strtoull(given, NULL, 10) : 1;
    api_folder(folder);
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_addrfile *remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
    msy_addrfile_add_listen(remember, join_address,
                            true); /* Tickets name where it listened last. */
    msy_addrfile_free(remember, &alloc);
    meshsync_node *node = api_open(folder);
    API_OK(meshsync_space_invite(api_space(node), 0, ticket, &error));
    assert_int_equal(join_lost(DISK_HONEST, ticket, seed), 0);
    assert_true(join_lost(DISK_NO_FOLDER_SYNC, ticket, seed) > 0);
    API_OK(meshsync_node_close(node));
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_peers_are_known_after_a_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
