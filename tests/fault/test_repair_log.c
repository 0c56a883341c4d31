/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests, with real files and sockets, that corrupt log records are repaired from a peer. A cleanly
 * closed store is corrupted and opened. It must reject reads of the corrupt data, become intact
 * after syncing with a member, and stay intact after reopening.
 */
#include "unit/api/api_kit.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "fault/damage.h"
#include "store/lmdb_check_file.h"

/* Values this long are not kept in leaves: only the log has them. */
enum { VALUES = 24, VALUE_BYTES = 700, DAMAGED = 5, TURN_MS = 20 };

static void value_of(char text[VALUE_BYTES + 1], int number)
{
    memset(text, 'a' + number % 26, VALUE_BYTES);
    (void)snprintf(text, VALUE_BYTES, "needle %d in the log", number);
    text[strlen(text)] = ';';
    text[VALUE_BYTES] = '\0';
}

static meshsync_status look(meshsync_space *space, int number)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes part;
    char key[16];
    char text[VALUE_BYTES + 1];
    (void)snprintf(key, sizeof key, "k%d", number);
    value_of(text, number);
    meshsync_path path = api_path(&part, key, NULL);
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    meshsync_status status = meshsync_get(snapshot, "r", &path, &entry, &error);
    if (status == MESHSYNC_OK) {
        assert_int_equal(entry.value.bytes.len, VALUE_BYTES);
        assert_memory_equal(entry.value.bytes.data, text, VALUE_BYTES);
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

/* Damages the log's copy of a value, wherever pages have it. */
static void damage(struct damage_file *file, int number)
{
    char text[VALUE_BYTES + 1];
    uint32_t found = 0;
    value_of(text, number);
    for (size_t at = 0; at + VALUE_BYTES <= file->len; at++) {
        if (file->bytes[at] == 'n' && memcmp(file->bytes + at, text, VALUE_BYTES) == 0) {
            file->bytes[at + VALUE_BYTES / 2] ^= 0x20;
            found += 1;
        }
    }
    assert_true(found > 0);
}

/* The disk forgets after the store was closed in order. */
static void mark(const char *folder)
{
    char path[API_PATH_BYTES_MAX];
    struct msy_lmdb_file file;
    api_join(path, folder, "data.mdb");
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_int_equal(msy_lmdb_check_roots(fd, &file, NULL), MESHSYNC_OK);
    assert_int_equal(close(fd), 0);
    api_join(path, folder, "writer.lock");
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    msy_lmdb_mark_write(fd, &file);
    assert_int_equal(close(fd), 0);
}

static void write_values(meshsync_space *space)
{
    char key[16];
    char text[VALUE_BYTES + 1];
    for (int i = 0; i < VALUES; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        value_of(text, i);
        api_put(space, key, text);
    }
}

/* Until every value can be read again. */
static bool wait_whole(meshsync_space *space)
{
    const struct timespec turn = {.tv_nsec = (long)TURN_MS * 1000000};
    bool whole = false;
    for (int ms = 0; ms < API_WAIT_MS && !whole; ms += TURN_MS) {
        whole = true;
        for (int i = 0; i < VALUES; i++) {
            whole = look(space, i) == MESHSYNC_OK && whole;
        }
        (void)nanosleep(&turn, NULL);
    }
    return whole;
}

static void records_come_back(void **state)
{
    char folders[2][API_PATH_BYTES_MAX];
    char path[API_PATH_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_token token;
    meshsync_error error = {0};
    meshsync_verify_report report = {.size = sizeof report};
    (void)state;
    api_pair(folders, nodes, spaces);
    write_values(spaces[0]);
    API_OK(meshsync_space_version(spaces[0], &token, &error));
    API_OK(meshsync_wait(spaces[1], &token, 0, API_WAIT_MS, &error));
    API_OK(meshsync_node_close(nodes[0]));
    /* Five changes, two of them neighbours in the chain, and the last one. */
    const int damaged[DAMAGED] = {3, 9, 10, 17, VALUES - 1};
    api_join(path, folders[0], "data.mdb");
    struct damage_file file = damage_load(path);
    for (int i = 0; i < DAMAGED; i++) {
        damage(&file, damaged[i]);
    }
    damage_save(path, &file);
    free(file.bytes);
    mark(folders[0]);
    nodes[0] = api_open(folders[0]);
    API_OK(meshsync_space_find(nodes[0], "s", &spaces[0], &error));
    for (int i = 0; i < DAMAGED; i++) {
        assert_int_equal(look(spaces[0], damaged[i]), MESHSYNC_E_STORE_CORRUPT);
    }
    assert_int_equal(look(spaces[0], 0), MESHSYNC_OK);
    API_FAILS(MESHSYNC_E_STORE_CORRUPT, meshsync_space_verify(spaces[0], &report, &error));
    assert_int_equal(report.damaged_changes, DAMAGED);
    API_OK(meshsync_node_start(nodes[0], &error));
    API_OK(meshsync_node_listen(nodes[0], "127.0.0.1:0", address, &error));
    API_OK(meshsync_peer_add(nodes[1], address, &error));
    assert_true(wait_whole(spaces[0]));
    API_OK(meshsync_space_verify(spaces[0], &report, &error));
    API_OK(meshsync_node_close(nodes[0]));
    nodes[0] = api_open(folders[0]);
    API_OK(meshsync_space_find(nodes[0], "s", &spaces[0], &error));
    assert_true(wait_whole(spaces[0]));
    API_OK(meshsync_space_verify(spaces[0], &report, &error));
    assert_int_equal(report.damaged_changes, 0);
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_node_close(nodes[i]));
        api_remove(folders[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(records_come_back)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
