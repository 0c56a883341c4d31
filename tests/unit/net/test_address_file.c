/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that saved peer addresses survive a restart, newest first and limited in number, and that
 * corrupt entries are skipped.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

#include "net/address_file.h"

static void test_over_a_restart(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_alloc alloc;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    api_folder(folder);
    struct msy_addrfile *remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
    assert_non_null(remember);
    assert_false(msy_addrfile_peer_at(remember, 0, text));
    msy_addrfile_add_peer(remember, "10.0.0.1:1");
    msy_addrfile_add_peer(remember, "10.0.0.2:2");
    msy_addrfile_add_peer(remember, "10.0.0.1:1");
    msy_addrfile_add_peer(remember, "nonsense");
    msy_addrfile_add_listen(remember, "127.0.0.1:9", true);
    msy_addrfile_add_listen(remember, "127.0.0.1:10", false);
    msy_addrfile_free(remember, &alloc);

    remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
    assert_true(msy_addrfile_peer_at(remember, 0, text));
    assert_string_equal(text, "10.0.0.1:1");
    assert_true(msy_addrfile_peer_at(remember, 1, text));
    assert_string_equal(text, "10.0.0.2:2");
    assert_false(msy_addrfile_peer_at(remember, 2, text));
    assert_true(msy_addrfile_listen_at(remember, 1, text));
    assert_string_equal(text, "127.0.0.1:10");
    msy_addrfile_add_listen(remember, "127.0.0.1:11", true);
    assert_false(msy_addrfile_listen_at(remember, 1, text));
    msy_addrfile_remove_peer(remember, "10.0.0.2:2");
    msy_addrfile_remove_peer(remember, "10.0.0.9:9");
    msy_addrfile_free(remember, &alloc);

    remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
    assert_true(msy_addrfile_peer_at(remember, 0, text));
    assert_string_equal(text, "10.0.0.1:1");
    assert_false(msy_addrfile_peer_at(remember, 1, text));
    msy_addrfile_free(remember, &alloc);
    api_remove(folder);
}

static void test_bounded(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_alloc alloc;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    api_folder(folder);
    struct msy_addrfile *remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
    for (uint32_t i = 0; i < MSY_ADDRFILE_PEERS_MAX + 10; i++) {
        (void)snprintf(text, sizeof text, "10.0.0.1:%u", (unsigned)i + 1);
        msy_addrfile_add_peer(remember, text);
    }
    assert_true(msy_addrfile_peer_at(remember, MSY_ADDRFILE_PEERS_MAX - 1, text));
    assert_string_equal(text, "10.0.0.1:11");
    assert_false(msy_addrfile_peer_at(remember, MSY_ADDRFILE_PEERS_MAX, text));
    msy_addrfile_free(remember, &alloc);
    api_remove(folder);
}

static void test_damage(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char path[API_PATH_BYTES_MAX];
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_alloc alloc;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    api_folder(folder);
    api_join(path, folder, "addresses.txt");
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    for (int i = 0; i < 5000; i++) {
        (void)fputc('x', file);
    }
    (void)fprintf(file, "\npeer\npeer \npeer 1.2.3.4\npeer 1.2.3.4:5\npeer 1.2.3.4:5\nlisten x\n"
                        "told\ntold \ntold 1.2.3.4:5\ntold AAAA 1.2.3.4:5\n");
    assert_int_equal(fclose(file), 0);
    struct msy_addrfile *remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
    assert_true(msy_addrfile_peer_at(remember, 0, text));
    assert_string_equal(text, "1.2.3.4:5");
    assert_false(msy_addrfile_peer_at(remember, 1, text));
    assert_false(msy_addrfile_listen_at(remember, 0, text));
    assert_int_equal(remember->advertised_count, 0);
    msy_addrfile_free(remember, &alloc);
    api_remove(folder);
}

static void test_none_wanted(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_alloc alloc;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    api_folder(folder);
    struct msy_addrfile *remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
    assert_non_null(remember);
    msy_addrfile_add_peer(remember, "10.0.0.1:1");
    msy_addrfile_add_listen(remember, "127.0.0.1:9", true);
    msy_addrfile_no_peers(remember);
    assert_false(msy_addrfile_peer_at(remember, 0, text));
    msy_addrfile_add_peer(remember, "10.0.0.2:2");
    assert_false(msy_addrfile_peer_at(remember, 0, text));
    msy_addrfile_free(remember, &alloc);

    remember = msy_addrfile_new(&alloc, folder, NULL,
                                NULL); /* Nor later; where it listened is another thing. */
    assert_false(msy_addrfile_peer_at(remember, 0, text));
    assert_true(msy_addrfile_listen_at(remember, 0, text));
    msy_addrfile_free(remember, &alloc);
    api_remove(folder);
}

static void test_what_peers_told(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_alloc alloc;
    struct msy_advertised_address told;
    const uint8_t device[32] = {0xfb, 0xff, 3};
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    api_folder(folder);
    struct msy_addrfile *remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
    for (uint32_t i = 0; i < MSY_ADDRFILE_ADVERTISED_MAX + 10; i++) {
        (void)snprintf(text, sizeof text, "[2001:db8::1]:%u", (unsigned)i + 1);
        msy_addrfile_add_advertised(remember, device, text);
        msy_addrfile_add_advertised(remember, device, text);
    }
    msy_addrfile_add_peer(remember, text);
    msy_addrfile_remove_advertised(remember, text); /* The device is not there any more. */
    msy_addrfile_add_advertised(remember, device, "nonsense");
    msy_addrfile_add_listen(remember, "[::1]:9", true);
    msy_addrfile_free(remember, &alloc);

    remember = msy_addrfile_new(&alloc, folder, NULL, NULL);
    assert_true(msy_addrfile_advertised_at(remember, 0, &told));
    assert_memory_equal(told.device, device, sizeof device);
    (void)snprintf(text, sizeof text, "[2001:db8::1]:%u", MSY_ADDRFILE_ADVERTISED_MAX + 9);
    assert_string_equal(told.text, text);
    assert_true(msy_addrfile_advertised_at(remember, MSY_ADDRFILE_ADVERTISED_MAX - 2, &told));
    assert_false(msy_addrfile_advertised_at(remember, MSY_ADDRFILE_ADVERTISED_MAX - 1, &told));
    assert_false(msy_addrfile_peer_at(remember, 0, text));
    assert_int_equal(msy_addrfile_port_at(remember, 0), 9);
    assert_int_equal(msy_addrfile_port_at(remember, 1), 0);
    msy_addrfile_no_peers(remember);
    assert_false(msy_addrfile_advertised_at(remember, 0, &told));
    msy_addrfile_free(remember, &alloc);
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_over_a_restart),  cmocka_unit_test(test_bounded),
        cmocka_unit_test(test_none_wanted),     cmocka_unit_test(test_damage),
        cmocka_unit_test(test_what_peers_told),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
