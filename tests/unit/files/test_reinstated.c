/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that the files and erasures of a revoked device take effect again when it is reinstated,
 * also on a hub with a cold tier. */
#include "unit/files/objects.h"

enum { FOUNDER = 1, EDGE = 2, SMALL = 3000 };
#define DROP_ALL (MESHSYNC_CONTENT_DROP_CACHE | MESHSYNC_CONTENT_DROP_REPLACED)

static meshsync_error error;
static meshsync_reference a, b;

static void start(void)
{
    site_open(FOUNDER);
    site_want(FOUNDER, MESHSYNC_WANT_NONE, 1);
    site_join(HUB, FOUNDER, MESHSYNC_WANT_ALL);
    site_join(EDGE, HUB, MESHSYNC_WANT_ASK);
    site_want(EDGE, MESHSYNC_WANT_ASK, 1);
    site_bring(EDGE, FOUNDER);
}

static void hand_over(const char *key, uint64_t seed, meshsync_reference *out)
{
    site_put_random(EDGE, key, seed, LARGE, out);
    site_settle(EDGE, HUB);
    EVENTUALLY(!site_has(EDGE, out));
    hub_freeze();
}

/* The founder has been closed, and so excludes what the edge has done meanwhile. */
static void revoke_edge(void)
{
    site_close(EDGE);
    site_close(HUB);
    site_open(FOUNDER);
    API_OK(meshsync_access_revoke(sites[FOUNDER].space, sites[EDGE].id, MESHSYNC_REVOKE_DEVICE,
                                  &error));
    hub_open();
    site_connect(HUB, FOUNDER);
    site_settle(FOUNDER, HUB);
}

static void reinstate_edge(void)
{
    const meshsync_grant grant = {
        .size = sizeof grant, .device = sites[EDGE].id, .rights = MESHSYNC_ROLE_MEMBER};
    API_OK(meshsync_access_grant(sites[FOUNDER].space, &grant, &error));
    site_settle(FOUNDER, HUB);
}

static void exclude_a_file(void)
{
    start();
    site_close(FOUNDER);
    hand_over("a", 1, &a);
    revoke_edge();
    site_bring(HUB, FOUNDER);
    hub_clean(DROP_ALL);
    assert_true(objects_bytes() > LARGE);
}

static void an_excluded_file_stays_until_it_is_replaced(void **state)
{
    (void)state;
    exclude_a_file();
    reinstate_edge();
    site_check(HUB, &a, 1, LARGE);
    site_put_random(HUB, "a", 2, SMALL, &b);
    EVENTUALLY((hub_clean(DROP_ALL), objects_bytes() < LARGE));
}

static void erasing_its_key_removes_an_excluded_file(void **state)
{
    (void)state;
    exclude_a_file();
    API_OK(site_erase(FOUNDER, "a", &error));
    site_bring(FOUNDER, HUB);
    EVENTUALLY(objects_count() == 0);
}

static void an_excluded_tag_keeps_its_files(void **state)
{
    (void)state;
    start();
    hand_over("a", 1, &a);
    site_bring(EDGE, FOUNDER);
    site_close(FOUNDER);
    API_OK(meshsync_tag_create(sites[EDGE].space, "v1", NULL, NULL, NULL, &error));
    site_bring(EDGE, HUB);
    revoke_edge();
    site_put_random(HUB, "a", 2, SMALL, &b);
    site_settle(HUB, FOUNDER);
    hub_clean(DROP_ALL);
    reinstate_edge();
    site_check(HUB, &a, 1, LARGE);
    API_OK(meshsync_tag_delete(sites[HUB].space, "v1", NULL, &error));
    EVENTUALLY((hub_clean(DROP_ALL), objects_bytes() < LARGE));
}

/* The excluded change reaches the restored hub after or before it has found the file. */
static void a_restored_hub_keeps_an_excluded_file(void **state)
{
    (void)state;
    start();
    API_OK(meshsync_node_backup(sites[HUB].node, sites_scratch("backup"), &error));
    site_close(FOUNDER);
    hand_over("a", 1, &a);
    revoke_edge();
    site_bring(HUB, FOUNDER);
    for (int is_late = 0; is_late < 2; is_late++) {
        site_close(HUB);
        api_remove(sites[HUB].path);
        API_OK(meshsync_restore_into(sites_scratch("backup"), &sites[HUB].options, NULL, NULL,
                                     &error));
        objects.fault = is_late ? OBJECTS_DOWN : OBJECTS_WORK;
        hub_open();
        EVENTUALLY(is_late || hub_status()->unreferenced_count == 1);
        site_connect(HUB, FOUNDER);
        site_settle(FOUNDER, HUB);
        objects.fault = OBJECTS_WORK;
        EVENTUALLY(hub_status()->count == 1 && hub_status()->unreferenced_count == 0);
        hub_clean(DROP_ALL);
    }
    reinstate_edge();
    site_check(HUB, &a, 1, LARGE);
}

static void a_reinstated_erasure_destroys_its_file(void **state)
{
    (void)state;
    start();
    hand_over("a", 1, &a);
    site_bring(EDGE, FOUNDER);
    site_close(FOUNDER);
    API_FAILS(MESHSYNC_E_BUSY,
              site_erase(EDGE, "a", &error)); /* Its redaction awaits the founder. */
    site_bring(EDGE, HUB);
    revoke_edge();
    site_bring(HUB, FOUNDER);
    site_check(HUB, &a, 1, LARGE);

    site_put_random(HUB, "b", 2, LARGE, &b);
    hub_freeze();
    site_bring(HUB, FOUNDER);
    API_OK(site_erase(FOUNDER, "b", &error));
    EVENTUALLY(objects_bytes() < (uint64_t)2 * LARGE);
    reinstate_edge();
    EVENTUALLY(objects_count() == 0 && !site_has(HUB, &a));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        COLD_TEST(an_excluded_file_stays_until_it_is_replaced),
        COLD_TEST(erasing_its_key_removes_an_excluded_file),
        COLD_TEST(an_excluded_tag_keeps_its_files),
        COLD_TEST(a_restored_hub_keeps_an_excluded_file),
        COLD_TEST(a_reinstated_erasure_destroys_its_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
