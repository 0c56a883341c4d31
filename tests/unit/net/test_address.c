/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests strict parsing of addresses, formatting them, and expanding them to the local interfaces.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <net/if.h>
#include <netinet/in.h>

#include <cmocka.h>

#include "net/address.h"

static void test_good(void **state)
{
    static const char *const texts[] = {"127.0.0.1:0",     "10.1.2.3:65535", "[::1]:7000",
                                        "[2001:db8::5]:1", "unix:/run/x",    "unix:relative"};
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct msy_address address;
        char text[MESHSYNC_ADDRESS_BYTES_MAX];
        meshsync_error error;
        assert_int_equal(msy_address_parse(texts[i], &address, &error), MESHSYNC_OK);
        assert_true(address.numeric);
        msy_address_format((const struct sockaddr *)&address.sockaddr, address.sockaddr_len, text);
        assert_string_equal(text, texts[i]);
        assert_int_equal(msy_address_resolve(&address, &error), MESHSYNC_OK);
    }
}

static void test_names(void **state)
{
    struct msy_address address;
    meshsync_error error;
    (void)state;
    assert_int_equal(msy_address_parse("localhost:80", &address, &error), MESHSYNC_OK);
    assert_false(address.numeric);
    assert_string_equal(address.host, "localhost");
    assert_int_equal(address.port, 80);
    /* No name may have a space: this fails without asking anybody. */
    assert_int_equal(msy_address_parse("no name:80", &address, &error), MESHSYNC_OK);
    assert_int_equal(msy_address_resolve(&address, &error), MESHSYNC_E_UNREACHABLE);
}

static void test_bad(void **state)
{
    static const char *const texts[] = {
        "",       "host",  ":80",     "host:",       "host:65536", "host:1x", "host:-1",
        "::1:80", "[::1]", "[::1]80", "[1.2.3.4]:5", "[host]:80",  "unix:",   "host:123456"};
    struct msy_address address;
    char longest[MESHSYNC_ADDRESS_BYTES_MAX + 8];
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        meshsync_error error = {0};
        assert_int_equal(msy_address_parse(texts[i], &address, &error), MESHSYNC_E_INVALID);
        assert_true(error.message[0] != '\0');
    }
    meshsync_error error;
    assert_int_equal(msy_address_parse(NULL, &address, &error), MESHSYNC_E_INVALID);
    memset(longest, 'x', sizeof longest - 1);
    longest[sizeof longest - 1] = '\0';
    assert_int_equal(msy_address_parse(longest, &address, &error), MESHSYNC_E_INVALID);
    memcpy(longest, "unix:/", 6);
    longest[150] = '\0';
    assert_int_equal(msy_address_parse(longest, &address, &error), MESHSYNC_E_INVALID);
}

/* A link's own addresses name the interface; one that is not there may come yet. */
static void test_zones(void **state)
{
    struct msy_address address;
    struct sockaddr_in6 v6;
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error;
    (void)state;
    assert_int_equal(msy_address_parse("[fe80::7%lo]:99", &address, &error), MESHSYNC_OK);
    memcpy(&v6, &address.sockaddr, sizeof v6);
    assert_int_equal(v6.sin6_scope_id, if_nametoindex("lo"));
    msy_address_format((const struct sockaddr *)&address.sockaddr, address.sockaddr_len, text);
    assert_string_equal(text, "[fe80::7%lo]:99");

    assert_int_equal(msy_address_parse("[fe80::7%4000000000]:99", &address, &error), MESHSYNC_OK);
    msy_address_format((const struct sockaddr *)&address.sockaddr, address.sockaddr_len, text);
    assert_string_equal(text, "[fe80::7%4000000000]:99");
    static const char *const gone[] = {"[fe80::7%nowhere]:99", "[fe80::7%99999999999]:99",
                                       "[fe80::7%1x]:99"};
    for (size_t i = 0; i < sizeof gone / sizeof gone[0]; i++) {
        assert_int_equal(msy_address_parse(gone[i], &address, &error), MESHSYNC_OK);
        memcpy(&v6, &address.sockaddr, sizeof v6);
        assert_true(address.numeric);
        assert_int_equal(v6.sin6_scope_id, 0);
    }
    assert_int_equal(msy_address_parse("[fe80::7%]:99", &address, &error), MESHSYNC_E_INVALID);
    assert_int_equal(msy_address_parse("[fe80::7%an-interface-far-too-long]:99", &address, &error),
                     MESHSYNC_E_INVALID);
}

/* Which listener takes links for which address of ours. */
static void test_ports(void **state)
{
    static const struct {
        const char *listener, *host;
        uint16_t port;
    } cases[] = {
        {"0.0.0.0:7", "10.0.0.1:0", 7}, {"10.0.0.1:7", "10.0.0.1:0", 7},
        {"[::]:7", "10.0.0.1:0", 7},    {"[::]:7", "[fe80::1%lo]:0", 7},
        {"[::1]:7", "[::1]:0", 7},      {"10.0.0.2:7", "10.0.0.1:0", 0},
        {"[::1]:7", "10.0.0.1:0", 0},   {"0.0.0.0:7", "[::1]:0", 0},
        {"[::2]:7", "[::1]:0", 0},      {"unix:x", "10.0.0.1:0", 0},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct msy_address listener;
        struct msy_address host;
        meshsync_error error;
        assert_int_equal(msy_address_parse(cases[i].listener, &listener, &error), MESHSYNC_OK);
        assert_int_equal(msy_address_parse(cases[i].host, &host, &error), MESHSYNC_OK);
        assert_int_equal(
            msy_address_port_for(&listener.sockaddr, (const struct sockaddr *)&host.sockaddr),
            cases[i].port);
    }
}

static void test_mapped(void **state)
{
    struct msy_address address;
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error;
    (void)state;
    assert_int_equal(msy_address_parse("[::ffff:10.0.0.7]:99", &address, &error), MESHSYNC_OK);
    msy_address_format((const struct sockaddr *)&address.sockaddr, address.sockaddr_len, text);
    assert_string_equal(text, "10.0.0.7:99");
}

static void test_spread(void **state)
{
    struct msy_address address;
    char texts[8][MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error;
    (void)state;
    assert_int_equal(msy_address_parse("127.0.0.1:7", &address, &error), MESHSYNC_OK);
    const struct sockaddr *one = (const struct sockaddr *)&address.sockaddr;
    assert_false(msy_address_is_any(one));
    assert_int_equal(msy_address_expand(one, address.sockaddr_len, texts, 8), 1);
    assert_string_equal(texts[0], "127.0.0.1:7");
    assert_int_equal(msy_address_parse("0.0.0.0:7", &address, &error), MESHSYNC_OK);
    assert_true(msy_address_is_any(one));
    uint32_t count = msy_address_expand(one, address.sockaddr_len, texts, 8);
    for (uint32_t i = 0; i < count; i++) {
        struct msy_address found;
        assert_int_equal(msy_address_parse(texts[i], &found, &error), MESHSYNC_OK);
        assert_int_equal(found.port, 7);
        assert_false(msy_address_is_any((const struct sockaddr *)&found.sockaddr));
    }
    assert_int_equal(msy_address_expand(one, address.sockaddr_len, texts, 0), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_good),   cmocka_unit_test(test_names),  cmocka_unit_test(test_bad),
        cmocka_unit_test(test_mapped), cmocka_unit_test(test_spread), cmocka_unit_test(test_zones),
        cmocka_unit_test(test_ports),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
