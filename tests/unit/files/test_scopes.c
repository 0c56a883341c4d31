/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that a tag with a scope keeps and needs the files of one collection, and no others. */
#include "api/tag_publish.h"
#include "files/all_references.h"
#include "node/common.h"
#include "unit/files/sites.h"

enum { FILE_BYTES = 300, ROUNDS = 3 };

static meshsync_error error;
static meshsync_reference images[ROUNDS], models[ROUNDS], constant;

static void put(const char *collection, const char *key, uint64_t seed, meshsync_reference *file)
{
    site_put_random(0, NULL, seed, FILE_BYTES, file);
    API_OK(meshsync_put(sites[0].space, collection, msy_key_name(key), &file->value, NULL, &error));
}

static void publish(int site, const char *name, const char *scope)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token token;
    API_OK(meshsync_space_version(sites[site].space, &token, &error));
    meshsync_token_format(&token, version);
    const struct msy_tag_publication what = {.name = name, .version = version, .scope = scope};
    API_OK(msy_tag_publish(sites[site].space, &what, NULL, &error));
}

static void clean(int site)
{
    const meshsync_content_options drop = {.size = sizeof drop,
                                           .flags = MESHSYNC_CONTENT_DROP_REPLACED};
    meshsync_content_report report = {.size = sizeof report};
    API_OK(meshsync_content_wait(sites[site].space, NULL, 0, &patient, &error));
    API_OK(meshsync_content_clean(sites[site].space, &drop, &report, &error));
}

static meshsync_status count_root(void *count, const struct msy_content_root *root)
{
    (void)root;
    *(unsigned *)count += 1;
    return MESHSYNC_OK;
}

/* A storage's prune spares what this visits. */
static unsigned count_visits(int site)
{
    unsigned count = 0;
    API_OK(msy_references_visit_all(msy_handle_object(sites[site].space, MSY_HANDLE_SPACE),
                                    count_root, &count, &error));
    return count;
}

/* Each tag of the model directly follows one of the images, which has the same model. */
static void fill(void)
{
    site_open(0);
    API_OK(meshsync_collection_create(sites[0].space, "model", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                      NULL, 0, &error));
    put("model", "constant", 99, &constant);
    for (int n = 0; n < ROUNDS; n++) {
        put("r", "file", 10 + (uint64_t)n, &images[n]);
        put("model", "file", 20 + (uint64_t)n, &models[n]);
        publish(0, (char[]){'i', (char)('0' + n), 0}, "r");
        publish(0, (char[]){'m', (char)('0' + n), 0}, "model");
    }
}

static void check_kept(int site, const char *has_images, const char *has_models)
{
    meshsync_tag_report report = {.size = sizeof report};
    meshsync_tag tag = {.size = sizeof tag};
    clean(site);
    for (int n = 0; n < ROUNDS; n++) {
        assert_int_equal(site_has(site, &images[n]), has_images[n] == '+');
        assert_int_equal(site_has(site, &models[n]), has_models[n] == '+');
    }
    while (meshsync_tag_next(sites[site].space, tag.name, &tag, NULL) == MESHSYNC_OK) {
        API_OK(meshsync_tag_check(sites[site].space, tag.name, &report, &error));
    }
}

static void delete_tag(const char *name)
{
    API_OK(meshsync_tag_delete(sites[0].space, name, NULL, &error));
}

static void a_tag_keeps_only_its_collection(void **state)
{
    meshsync_compact_report compacted = {.size = sizeof compacted};
    (void)state;
    fill();
    check_kept(0, "+++", "+++");
    /* The state has three files. Each tag is compared with the last one of its scope. */
    assert_int_equal(count_visits(0), 3 + 2 * ROUNDS + 1);
    delete_tag("i0");
    check_kept(0, "-++", "+++");

    site_close(0);
    site_open(0);
    API_OK(meshsync_space_compact(sites[0].space, NULL, &compacted, &error));
    assert_true(compacted.changes > 0);
    delete_tag("m1");
    check_kept(0, "-++", "+-+");
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_settle(0, 1);
    check_kept(1, "-++", "+-+");
    API_OK(meshsync_node_backup(sites[0].node, sites_scratch("backup"), &error));
}

static void a_later_name_inherits_the_scope(void **state)
{
    (void)state;
    fill();
    delete_tag("i0");
    clean(0);
    API_OK(meshsync_tag_alias(sites[0].space, "prod", "m0", NULL, &error));
    API_OK(meshsync_tag_create(sites[0].space, "best", "prod", NULL, NULL, &error));
    API_OK(meshsync_tag_create(sites[0].space, "good", "m1", NULL, NULL, &error));
    delete_tag("prod");
    delete_tag("m0");
    delete_tag("m1");
    delete_tag("i1");
    check_kept(0, "--+", "+++");
}

static void a_tag_without_a_scope_keeps_everything(void **state)
{
    meshsync_reference later;
    (void)state;
    fill();
    API_OK(meshsync_tag_create(sites[0].space, "all", NULL, NULL, NULL, &error));
    put("r", "file", 30, &later);
    delete_tag("i2");
    check_kept(0, "+++", "+++");
    delete_tag("all");
    check_kept(0, "++-", "+++");
}

static void two_scopes_for_one_name_conflict(void **state)
{
    meshsync_snapshot *snapshot = NULL;
    (void)state;
    fill();
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_settle(0, 1);
    site_bring(1, 0);
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token token;
    API_OK(meshsync_space_version(sites[0].space, &token, &error));
    meshsync_token_format(&token, version);
    for (int site = 0; site < 2; site++) {
        const struct msy_tag_publication what = {
            .name = "x", .version = version, .scope = site == 0 ? "r" : "model"};
        site_close(1 - site);
        API_OK(msy_tag_publish(sites[site].space, &what, NULL, &error));
        site_close(site);
        site_open(1 - site);
    }
    site_open(1);
    site_connect(1, 0);
    site_bring(1, 0);
    assert_int_equal(meshsync_snapshot_open_at(sites[0].space, "x", &snapshot, &error),
                     MESHSYNC_E_CONFLICT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {SITE_TEST(a_tag_keeps_only_its_collection),
                                       SITE_TEST(a_later_name_inherits_the_scope),
                                       SITE_TEST(a_tag_without_a_scope_keeps_everything),
                                       SITE_TEST(two_scopes_for_one_name_conflict)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
