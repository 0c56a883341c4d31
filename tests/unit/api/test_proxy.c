/* SPDX-License-Identifier: Apache-2.0 */
/* Tests which addresses use a proxy, and that a tunnel beats a direct attempt only with a node at
 * its end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "net/tunnel.h"
#include "wire/link_preamble.h"

static void addresses_take_their_routes(void **state)
{
    static const struct {
        const char *exempt, *address;
        enum msy_proxy_use use;
    } cases[] = {
        {"", "hub.test:1", MSY_PROXY_ONLY},
        {"", "172.32.0.1:1", MSY_PROXY_ONLY},
        {"", "172.31.0.1:1", MSY_PROXY_SECOND},
        {"", "[fd00::1]:1", MSY_PROXY_SECOND},
        {"", "LocalHost:1", MSY_PROXY_NEVER},
        {"", "[::1]:1", MSY_PROXY_NEVER},
        {"", "[::ffff:127.0.0.9]:1", MSY_PROXY_NEVER},
        {"", "unix:/socket", MSY_PROXY_NEVER},
        {"", "two\r\nlines:1", MSY_PROXY_NEVER},
        {"*", "192.0.2.1:1", MSY_PROXY_NEVER},
        {"a,, .TEST", "hub.test.:1", MSY_PROXY_NEVER},
        {"*.hub.test", "hub.test:1", MSY_PROXY_NEVER},
        {"ub.test,hub,hub.test:2,.", "hub.test:1", MSY_PROXY_ONLY},
        {"hub.test:1", "hub.test:1", MSY_PROXY_NEVER},
        {"192.0.2.0/25", "192.0.2.127:1", MSY_PROXY_NEVER},
        {"192.0.2.0/25,2.128,192.0.2.0/,192.0.2.128/33", "192.0.2.128:1", MSY_PROXY_ONLY},
        {"2001:db8::/32", "[2001:db8::1]:1", MSY_PROXY_NEVER},
        {"[2001:db8:0::1]:1", "[2001:db8::1]:1", MSY_PROXY_NEVER},
    };
    struct msy_alloc alloc;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const meshsync_options options = {.proxy = "proxy.test", .no_proxy = cases[i].exempt};
        struct msy_proxy *proxy = NULL;
        struct msy_address to;
        assert_int_equal(msy_proxy_new(&alloc, &options, &proxy), MESHSYNC_OK);
        assert_int_equal(msy_address_parse(cases[i].address, &to, NULL), MESHSYNC_OK);
        if (msy_proxy_use_for(proxy, &to) != cases[i].use) {
            fail_msg("%s with \"%s\"", cases[i].address, cases[i].exempt);
        }
        msy_proxy_free(&alloc, proxy);
    }
}

static void step_until_open(struct msy_tunnel *tunnel, bool alone)
{
    for (int i = 0; msy_tunnel_step(tunnel, alone) != MESHSYNC_OK; i++) {
        assert_true(i < 10000);
        (void)poll(NULL, 0, 1);
    }
}

static void a_silent_tunnel_does_not_win(void **state)
{
    static const char reply[] = "HTTP/1.0 200 OK\r\nContent-Length: 9\r\n\r\n";
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    const meshsync_options options = {.fallback_proxy = text};
    struct msy_alloc alloc;
    struct msy_address at;
    struct msy_proxy *proxy = NULL;
    struct sockaddr *name = (struct sockaddr *)&at.sockaddr;
    const int server = socket(AF_INET, SOCK_STREAM, 0);
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    assert_int_equal(msy_address_parse("127.0.0.1:0", &at, NULL), MESHSYNC_OK);
    assert_int_equal(bind(server, name, at.sockaddr_len), 0);
    assert_int_equal(listen(server, 1), 0);
    assert_int_equal(getsockname(server, name, &at.sockaddr_len), 0);
    msy_address_format(name, at.sockaddr_len, text);
    assert_int_equal(msy_proxy_new(&alloc, &options, &proxy), MESHSYNC_OK);

    struct msy_tunnel *tunnel = msy_tunnel_new(&alloc, proxy, &at);
    assert_int_equal(msy_tunnel_step(tunnel, true), MESHSYNC_E_BUSY);
    const int far = accept(server, NULL, NULL);
    for (size_t i = 0; i < sizeof reply - 1; i++) {
        assert_int_equal(msy_tunnel_step(tunnel, true), MESHSYNC_E_BUSY);
        assert_int_equal(write(far, reply + i, 1), 1);
    }
    step_until_open(tunnel, true);
    assert_int_equal(msy_tunnel_step(tunnel, false), MESHSYNC_E_BUSY);
    assert_int_equal(write(far, MSY_LINK_PREAMBLE, 4), 4);
    step_until_open(tunnel, false);
    const int near = msy_tunnel_take_socket(tunnel);
    assert_int_equal(read(near, text, sizeof text), 4);

    msy_inherit_close(near);
    assert_int_equal(close(far) | close(server), 0);
    msy_tunnel_free(&tunnel);
    msy_proxy_free(&alloc, proxy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(addresses_take_their_routes),
        cmocka_unit_test(a_silent_tunnel_does_not_win),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
