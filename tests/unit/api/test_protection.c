/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a secret locks a node and its backups, that it can be changed safely, and that
 * conversion leaves nothing readable behind. */
#include "unit/api/vault_kit.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "node/common.h"

enum { WRITE = MESHSYNC_MODE_WRITE, READ = MESHSYNC_MODE_READ, CLIENT = MESHSYNC_MODE_CLIENT };

static char place[API_PATH_BYTES_MAX], folder[API_PATH_BYTES_MAX], key_file[API_PATH_BYTES_MAX];
static char backup[API_PATH_BYTES_MAX], other[API_PATH_BYTES_MAX];
static struct vault_secrets secrets;
static meshsync_options options;
static meshsync_error error;

static int set_up(void **state)
{
    (void)state;
    api_folder(place);
    api_join(folder, place, "n");
    api_join(other, place, "other");
    api_join(backup, place, "backup");
    api_join(key_file, folder, "identity.key");
    secrets = (struct vault_secrets){.existing = VAULT_FIRST, .next = VAULT_SECOND};
    options = vault_options(folder, &secrets);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    api_remove(place);
    return 0;
}

static void make(enum vault_kind kind)
{
    API_OK(meshsync_node_close(vault_new(folder, kind)));
}

static int marked(const char *path)
{
    return vault_search(path, VAULT_MARKER, strlen(VAULT_MARKER));
}

static meshsync_status restore(const char *secret)
{
    struct vault_secrets given = {.existing = secret};
    const meshsync_options target = vault_options(other, &given);
    return meshsync_restore_into(backup, &target, NULL, NULL, &error);
}

static void back_up(meshsync_node *node)
{
    const meshsync_content_options all = {.size = sizeof all, .flags = MESHSYNC_ARCHIVE_CONTENT};
    API_OK(meshsync_node_backup_with(node, backup, &all, NULL, &error));
}

static void flip(const char *path, off_t at)
{
    uint8_t byte = 0;
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_int_equal(pread(fd, &byte, 1, at), 1);
    byte ^= (uint8_t)(1 << at % 8);
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    assert_int_equal(close(fd), 0);
}

static void test_a_wrong_secret_changes_nothing(void **state)
{
    const char *const wrong[] = {NULL, "", VAULT_SECOND};
    meshsync_node *node = vault_new(folder, VAULT_ENCRYPTED);
    uint32_t count = 0;
    (void)state;
    back_up(node);
    API_OK(meshsync_node_close(node));
    const uint64_t before = vault_hash(place);
    for (int i = 0; i < 3; i++) {
        secrets.existing = wrong[i];
        for (int mode = WRITE; mode <= CLIENT; mode++) {
            API_FAILS(MESHSYNC_E_SECRET, vault_open(folder, wrong[i], mode, &node, &error));
        }
        API_FAILS(MESHSYNC_E_SECRET, meshsync_key_protect(&options, &error));
        API_FAILS(MESHSYNC_E_SECRET, meshsync_encrypt(&options, &error));
        API_FAILS(MESHSYNC_E_SECRET, meshsync_shrink_with(&options, NULL, &error));
        API_FAILS(MESHSYNC_E_SECRET, meshsync_known_peers_with(&options, &count, &error));
        API_FAILS(MESHSYNC_E_SECRET, restore(wrong[i]));
    }
    API_FAILS(MESHSYNC_E_SECRET, meshsync_shrink(folder, NULL, &error));
    API_FAILS(MESHSYNC_E_SECRET, meshsync_known_peers(folder, &count, &error));
    API_FAILS(MESHSYNC_E_SECRET, meshsync_restore(backup, other, &error));
    secrets = (struct vault_secrets){.existing = VAULT_FIRST, .next = "short"};
    API_FAILS(MESHSYNC_E_INVALID, meshsync_key_protect(&options, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_key_unprotect(&options, &error));
    meshsync_options fresh = vault_options(other, &secrets);
    fresh.encrypt = 1;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_node_open(&fresh, &node, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_encrypt(&fresh, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_key_protect(&fresh, &error));
    assert_int_equal(vault_hash(place), before);
    API_OK(meshsync_shrink_with(&options, NULL, &error));
    vault_check(folder, VAULT_FIRST, WRITE);
}

static void test_a_plain_node_is_not_taken_for_an_encrypted_one(void **state)
{
    meshsync_node *node = vault_new(folder, VAULT_PLAIN);
    (void)state;
    back_up(node);
    API_OK(meshsync_node_close(node));
    const uint64_t before = vault_hash(place);
    secrets.next = NULL;
    API_FAILS(MESHSYNC_E_SECRET, meshsync_encrypt(&options, &error));
    for (int i = 0; i < 4; i++) {
        options.encrypt = i < 2;
        options.protect = i >= 2;
        options.mode = i % 2;
        options.path = folder;
        API_FAILS(MESHSYNC_E_STATE, meshsync_node_open(&options, &node, &error));
        options.path = other;
        API_FAILS(MESHSYNC_E_STATE, meshsync_restore_into(backup, &options, NULL, NULL, &error));
    }
    assert_int_equal(vault_hash(place), before);
}

static void test_protecting_a_running_node_hides_its_seed(void **state)
{
    meshsync_node *node = vault_new(folder, VAULT_PLAIN);
    const struct msy_keys keys = vault_keys(folder, NULL);
    const uint64_t before = vault_hash(key_file);
    char leftover[API_PATH_BYTES_MAX];
    (void)state;
    api_join(leftover, folder, "identity.key.0123456789abcdef");
    assert_int_equal(link(key_file, leftover), 0);
    API_OK(meshsync_key_protect(&options, &error));
    const meshsync_key_info info = vault_info(folder);
    assert_true(info.is_protected == 1 && info.is_encrypted == 0 && info.owner_pid == getpid() &&
                info.cost == MESHSYNC_COST_MINIMAL);
    back_up(node);
    API_OK(meshsync_node_close(node));
    API_OK(restore(VAULT_SECOND));
    vault_check(other, VAULT_SECOND, WRITE);
    assert_int_equal(vault_search(place, keys.seed, sizeof keys.seed), 0);
    assert_int_equal(marked(backup), 1); /* The data is not hidden. */
    vault_check(folder, NULL, READ);
    API_FAILS(MESHSYNC_E_SECRET, vault_open(folder, NULL, WRITE, &node, &error));
    API_FAILS(MESHSYNC_E_SECRET, meshsync_key_unprotect(&options, &error));
    secrets.existing = VAULT_SECOND;
    API_OK(meshsync_key_unprotect(&options, &error));
    assert_int_equal(vault_hash(key_file), before);
    assert_int_equal(vault_search(place, keys.seed, sizeof keys.seed), 1);
}

static void test_every_flipped_byte_is_damage(void **state)
{
    meshsync_node *node = NULL;
    (void)state;
    make(VAULT_ENCRYPTED);
    for (int at = 0; at < MSY_KEY_FILE_BYTES_MAX; at++) {
        flip(key_file, at);
        API_FAILS(at == 6 ? MESHSYNC_E_STORE_VERSION : MESHSYNC_E_STORE_CORRUPT,
                  vault_open(folder, VAULT_FIRST, at % 64 == 0 ? READ : WRITE, &node, &error));
        flip(key_file, at);
    }
    vault_check(folder, VAULT_FIRST, WRITE);
}

static void test_a_corrected_checksum_does_not_hide_a_flip(void **state)
{
    struct msy_keyring ring = {.keys.seed = {1}};
    uint8_t check[16];
    (void)state;
    API_OK(msy_crypto_init());
    API_OK(msy_keyring_protect(&ring, &options, &error));
    msy_key_file_encode(&ring, &ring.file);
    const size_t end = ring.file.len - 8;
    for (size_t bit = 0; bit <= 8 * end; bit++) {
        struct msy_keyring copy = ring;
        const meshsync_bytes part = {copy.file.bytes, end};
        copy.file.bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        msy_hash(check, sizeof check, &part, 1);
        memcpy(copy.file.bytes + end, check, 8);
        assert_int_equal(msy_key_file_parse(&copy.file, "", &copy.head, NULL) == MESHSYNC_OK &&
                             msy_key_file_decode(&copy, NULL) == MESHSYNC_OK,
                         bit == 8 * end);
    }
}

static void test_an_encrypted_backup_hides_everything(void **state)
{
    meshsync_node *node = vault_new(folder, VAULT_ENCRYPTED);
    meshsync_node *client = NULL;
    const struct msy_keys keys = vault_keys(folder, VAULT_FIRST);
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    (void)state;
    API_OK(meshsync_node_id(node, id));
    API_OK(meshsync_node_share(node, 0, &error));
    API_OK(vault_open(folder, VAULT_FIRST, CLIENT, &client, &error));
    back_up(client);
    API_OK(meshsync_node_close(client));
    API_OK(meshsync_node_close(node));
    API_OK(meshsync_key_protect(&options, &error));
    API_FAILS(MESHSYNC_E_SECRET, restore(VAULT_SECOND)); /* It keeps the secret of its time. */
    for (int at = 24; at < 8192; at += at < 48 ? 1 : 101) {
        flip(backup, at);
        assert_true(restore(VAULT_FIRST) == MESHSYNC_E_STORE_CORRUPT || at == 46);
        assert_int_equal(access(other, F_OK), -1);
        flip(backup, at);
    }
    API_OK(restore(VAULT_FIRST));
    vault_check(other, VAULT_FIRST, WRITE);
    assert_int_equal(marked(place) + vault_search(place, id, sizeof id) +
                         vault_search(place, keys.seed, 32) +
                         vault_search(place, keys.store_key, 32),
                     0);
}

static void test_a_lost_key_file_is_not_replaced(void **state)
{
    meshsync_node *node = vault_new(folder, VAULT_ENCRYPTED);
    (void)state;
    assert_int_equal(unlink(key_file), 0);
    back_up(node);
    API_OK(meshsync_node_close(node));
    API_FAILS(MESHSYNC_E_STORE_CORRUPT, vault_open(folder, NULL, READ, &node, &error));
    API_FAILS(MESHSYNC_E_STORE_CORRUPT, meshsync_shrink_with(&options, NULL, &error));
    for (options.encrypt = 0; options.encrypt <= 1; options.encrypt++) {
        API_FAILS(MESHSYNC_E_STORE_CORRUPT, meshsync_node_open(&options, &node, &error));
    }
    assert_int_equal(access(key_file, F_OK), -1);
    API_OK(restore(VAULT_FIRST));
    vault_check(other, VAULT_FIRST, WRITE);
}

static void test_an_unlock_key_ends_with_rekeying(void **state)
{
    char key[MESHSYNC_UNLOCK_KEY_BYTES + 1] = "";
    char again[sizeof key] = "";
    meshsync_node *node = vault_new(folder, VAULT_ENCRYPTED);
    (void)state;
    API_OK(meshsync_node_unlock_key(node, (uint8_t *)key, &error));
    API_OK(meshsync_node_close(node));
    vault_check(folder, key, WRITE);
    secrets.existing = key;
    API_FAILS(MESHSYNC_E_SECRET, meshsync_encrypt(&options, &error));
    API_OK(meshsync_key_protect(&options, &error));
    API_FAILS(MESHSYNC_E_SECRET, vault_open(folder, key, WRITE, &node, &error));
    API_OK(vault_open(folder, VAULT_SECOND, WRITE, &node, &error));
    API_OK(meshsync_node_share(node, 0, &error));
    vault_check(folder, key, READ);
    vault_check(folder, key, CLIENT);
    API_OK(meshsync_node_unlock_key(node, (uint8_t *)again, &error));
    API_OK(meshsync_node_close(node));
    secrets.existing = VAULT_SECOND;
    API_OK(meshsync_encrypt(&options, &error));
    API_FAILS(MESHSYNC_E_SECRET, vault_open(folder, again, READ, &node, &error));
    API_FAILS(MESHSYNC_E_SECRET, vault_open(folder, again, WRITE, &node, &error));
    vault_check(folder, VAULT_SECOND, WRITE);
}

/* Changes the secret while another call waits for its answer. */
static meshsync_status overtake(void *user, int32_t purpose, uint8_t *secret, size_t *len,
                                meshsync_error *why)
{
    if (secrets.asked == 0) {
        API_OK(meshsync_key_protect(&options, &error));
    }
    return options.secret(user, purpose, secret, len, why);
}

static void test_one_of_two_changes_wins(void **state)
{
    struct vault_secrets slow = {.existing = VAULT_FIRST, .next = VAULT_FIRST "!"};
    meshsync_options late = vault_options(folder, &slow);
    struct msy_keyring holder = {.file.len = 1};
    (void)state;
    make(VAULT_ENCRYPTED);
    API_OK(msy_keyring_acquire(&holder, folder, &error));
    API_FAILS(MESHSYNC_E_BUSY, meshsync_key_protect(&options, &error));
    API_FAILS(MESHSYNC_E_BUSY, meshsync_encrypt(&options, &error));
    msy_keyring_release(&holder);
    secrets.asked = 0;
    late.secret = overtake;
    API_FAILS(MESHSYNC_E_BUSY, meshsync_key_protect(&late, &error));
    vault_check(folder, VAULT_SECOND, WRITE);
    slow.existing = VAULT_SECOND;
    secrets = (struct vault_secrets){.existing = VAULT_SECOND, .next = VAULT_FIRST};
    API_FAILS(MESHSYNC_E_SECRET, meshsync_encrypt(&late, &error));
    vault_check(folder, VAULT_FIRST, WRITE);
}

static meshsync_status rekey_first(void *user, int32_t purpose, uint8_t *secret, size_t *len,
                                   meshsync_error *why)
{
    if (secrets.asked == 0) {
        API_OK(meshsync_encrypt(&options, &error));
    }
    return options.secret(user, purpose, secret, len, why);
}

static void test_opening_follows_a_conversion(void **state)
{
    meshsync_options late = options;
    meshsync_node *node = NULL;
    (void)state;
    make(VAULT_PROTECTED);
    late.secret = rekey_first;
    for (late.mode = WRITE; late.mode <= READ; late.mode++) {
        secrets.asked = 0;
        API_OK(meshsync_node_open(&late, &node, &error));
        assert_non_null(msy_node_store_key(api_own(node)));
        API_OK(meshsync_node_close(node));
    }
}

/* An allocator that tries to change the secret, and counts the refusals. */
static void *interfere(void *user, void *block, size_t old_size, size_t size)
{
    (void)old_size;
    if (vault_info(folder).is_converting != 0) {
        API_FAILS(MESHSYNC_E_BUSY, meshsync_key_protect(&options, &error));
        *(int *)user += 1;
    }
    if (size == 0) {
        free(block);
        return NULL;
    }
    return realloc(block, size);
}

static void test_the_secret_stays_until_a_conversion_ends(void **state)
{
    meshsync_options slow = options;
    meshsync_node *node = api_open(folder);
    int refusals = 0;
    (void)state;
    API_OK(meshsync_node_close(node));
    secrets.existing = secrets.next;
    slow.allocate = interfere;
    slow.allocate_user = &refusals;
    API_OK(meshsync_encrypt(&slow, &error));
    assert_true(refusals > 0);
}

static void test_conversion_needs_a_closed_node(void **state)
{
    meshsync_node *node = vault_new(folder, VAULT_PLAIN);
    const uint64_t before = vault_hash(key_file);
    (void)state;
    API_FAILS(MESHSYNC_E_STORE_LOCKED, meshsync_encrypt(&options, &error));
    assert_int_equal(secrets.asked, 0);
    API_OK(meshsync_node_close(node));
    API_OK(vault_open(folder, NULL, READ, &node, &error));
    API_FAILS(MESHSYNC_E_STORE_LOCKED, meshsync_encrypt(&options, &error));
    assert_int_equal(vault_hash(key_file), before);
    API_OK(meshsync_node_close(node));
    vault_check(folder, NULL, WRITE);
    assert_true(marked(folder) >= 3);
    API_OK(meshsync_encrypt(&options, &error));
    assert_int_equal(marked(folder), 0);
    vault_check(folder, VAULT_SECOND, WRITE);
}

static _Atomic int result = 1; /* Until the thread ends. */

static void *rekey_often(void *user)
{
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < 4 && (status == MESHSYNC_OK || status == MESHSYNC_E_STORE_LOCKED); i++) {
        status = meshsync_encrypt(&options, NULL);
    }
    (void)user;
    atomic_store(&result, status == MESHSYNC_E_STORE_LOCKED ? MESHSYNC_OK : status);
    return NULL;
}

static void test_readers_during_conversions(void **state)
{
    pthread_t thread;
    (void)state;
    make(VAULT_ENCRYPTED);
    assert_int_equal(pthread_create(&thread, NULL, rekey_often, NULL), 0);
    while (atomic_load(&result) == 1) {
        meshsync_node *node = NULL;
        const meshsync_status status = vault_open(folder, VAULT_FIRST, READ, &node, &error);
        if (status != MESHSYNC_E_STORE_LOCKED && status != MESHSYNC_E_BUSY) {
            meshsync_space *space = NULL;
            char text[64];
            API_OK(status);
            API_OK(meshsync_space_find(node, "s", &space, &error));
            api_get(space, VAULT_MARKER, text);
            assert_string_equal(text, VAULT_MARKER);
            API_OK(meshsync_node_close(node));
        }
        api_let_on();
    }
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(atomic_load(&result), MESHSYNC_OK);
    vault_check(folder, VAULT_FIRST, WRITE);
}

static void test_repair_keeps_the_node_encrypted(void **state)
{
    meshsync_node *node = NULL;
    (void)state;
    make(VAULT_ENCRYPTED);
    API_OK(meshsync_set_aside(folder, &error));
    API_OK(meshsync_node_open(&options, &node, &error));
    api_put(api_space(node), VAULT_MARKER, VAULT_MARKER);
    API_OK(meshsync_node_close(node));
    assert_int_equal(marked(folder), 0);
    const uint64_t before = vault_hash(folder);
    API_FAILS(MESHSYNC_E_STATE, meshsync_encrypt(&options, &error));
    assert_int_equal(vault_hash(folder), before);
}

static void test_planted_addresses_are_ignored(void **state)
{
    char lines[] = "peer 127.0.0.1:1\n";
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_alloc alloc;
    meshsync_node *node = NULL;
    (void)state;
    make(VAULT_ENCRYPTED);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    API_OK(msy_addrfile_import(&alloc, folder, NULL, lines, &error));
    API_OK(meshsync_node_open(&options, &node, &error));
    assert_false(msy_addrfile_peer_at(api_own(node)->remember, 0, text));
    msy_addrfile_add_peer(api_own(node)->remember, "127.0.0.1:2");
    API_OK(meshsync_node_close(node));
    vault_check(folder, VAULT_FIRST, READ);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_wrong_secret_changes_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_plain_node_is_not_taken_for_an_encrypted_one, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_protecting_a_running_node_hides_its_seed, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_every_flipped_byte_is_damage, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_corrected_checksum_does_not_hide_a_flip, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_an_encrypted_backup_hides_everything, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_lost_key_file_is_not_replaced, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_an_unlock_key_ends_with_rekeying, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_one_of_two_changes_wins, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_opening_follows_a_conversion, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_secret_stays_until_a_conversion_ends, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_conversion_needs_a_closed_node, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_readers_during_conversions, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_repair_keeps_the_node_encrypted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_planted_addresses_are_ignored, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
