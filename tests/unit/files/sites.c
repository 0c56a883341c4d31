/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the helpers of sites.h. */
#include "unit/files/sites.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/entropy.h"
#include "files/backup_record.h"

struct site sites[SITES];
const meshsync_content_options patient = {.size = sizeof patient, .timeout_ms = 3 * API_WAIT_MS};
const meshsync_content_options hasty = {.size = sizeof hasty, .timeout_ms = 300};

static char root[API_PATH_BYTES_MAX];
static meshsync_error error;

int sites_setup(void **state)
{
    (void)state;
    api_folder(root);
    memset(sites, 0, sizeof sites);
    for (int i = 0; i < SITES; i++) {
        const char name[] = {(char)('0' + i), '\0'};
        api_join(sites[i].path, root, name);
        sites[i].options = api_options(sites[i].path);
        sites[i].options.exchange = MESHSYNC_EXCHANGE_NONE;
        sites[i].options.remember = 0;
    }
    return 0;
}

int sites_teardown(void **state)
{
    (void)state;
    for (int i = 0; i < SITES; i++) {
        site_close(i);
    }
    api_remove(root);
    return 0;
}

void sites_pause(void)
{
    for (int i = 0; i < 10; i++) {
        api_let_on();
    }
}

const char *sites_scratch(const char *name)
{
    static char path[API_PATH_BYTES_MAX];
    api_join(path, root, name);
    return path;
}

uint8_t *sites_bytes(uint64_t seed, size_t len)
{
    static uint64_t words[MIB];
    struct msy_prng prng;
    assert_true(len <= sizeof words);
    msy_prng_init(&prng, seed);
    for (size_t i = 0; i < (len + 7) / 8; i++) {
        words[i] = msy_prng_next(&prng);
    }
    return (uint8_t *)words;
}

void sites_write_file(const char *path, uint64_t seed, size_t len)
{
    FILE *file = fopen(path, "wb");
    assert_non_null(file);
    assert_int_equal(fwrite(sites_bytes(seed, len), 1, len, file), len);
    assert_int_equal(fclose(file), 0);
}

static uint8_t piece[100000];

void sites_check_file(const char *path, uint64_t seed, size_t len)
{
    const uint8_t *expected = sites_bytes(seed, len);
    FILE *file = fopen(path, "rb");
    size_t at = 0;
    assert_non_null(file);
    for (size_t got = 0; (got = fread(piece, 1, sizeof piece, file)) > 0; at += got) {
        assert_true(at + got <= len && memcmp(piece, expected + at, got) == 0);
    }
    assert_int_equal(at, len);
    assert_int_equal(fclose(file), 0);
}

/* Lets the tier count as a copy. A real backup would add requests, which some tests count. */
static void site_record_backup(const struct site *own)
{
    struct msy_alloc alloc;
    struct msy_buf line;
    const int fd = open(own->path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&line, &alloc, 1024);
    assert_int_equal(msy_backup_record_add(&line, own->id, NULL), MESHSYNC_OK);
    assert_int_equal(msy_backup_record_save(fd, msy_buf_bytes(&line)), 0);
    msy_buf_fini(&line);
    assert_int_equal(close(fd), 0);
}

static void site_start(struct site *own)
{
    API_OK(meshsync_node_id(own->node, own->id));
    if (own->options.mode == MESHSYNC_MODE_WRITE) {
        if (own->tier != NULL) {
            site_record_backup(own);
            API_OK(meshsync_cold_attach(own->node, own->tier, &error));
        }
        API_OK(meshsync_node_start(own->node, &error));
        API_OK(meshsync_node_listen(own->node, "127.0.0.1:0", own->address, &error));
    }
}

void site_open(int site)
{
    struct site *own = &sites[site];
    API_OK(meshsync_node_open(&own->options, &own->node, &error));
    if (meshsync_space_find(own->node, "s", &own->space, NULL) != MESHSYNC_OK) {
        own->space = api_space(own->node);
    }
    site_start(own);
}

void site_close(int site)
{
    if (sites[site].node != NULL) {
        API_OK(meshsync_node_close(sites[site].node));
        sites[site].node = NULL;
    }
}

void site_join(int site, int inviter, meshsync_want want)
{
    struct site *own = &sites[site];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    API_OK(meshsync_node_open(&own->options, &own->node, &error));
    API_OK(meshsync_space_invite(sites[inviter].space, 0, ticket, &error));
    API_OK(meshsync_space_join(own->node, ticket, NULL, &own->space, &error));
    if (want != MESHSYNC_WANT_ALL) {
        site_want(site, want, 0);
    }
    site_start(own);
    site_connect(site, inviter);
    API_OK(meshsync_space_wait_synced(own->space, API_WAIT_MS, &error));
    site_bring(site, inviter);
}

void site_connect(int site, int other)
{
    API_OK(meshsync_peer_add(sites[site].node, sites[other].address, &error));
}

void site_bring(int from, int to)
{
    meshsync_token token;
    API_OK(meshsync_space_version(sites[from].space, &token, &error));
    API_OK(meshsync_wait(sites[to].space, &token, 0, API_WAIT_MS, &error));
}

void site_settle(int from, int to)
{
    meshsync_token token;
    API_OK(meshsync_space_version(sites[from].space, &token, &error));
    API_OK(meshsync_content_wait(sites[to].space, &token, 0, &patient, &error));
}

void site_want(int site, meshsync_want want, uint32_t until)
{
    const meshsync_content_rule rule = {.size = sizeof rule, .want = (int32_t)want, .until = until};
    API_OK(meshsync_content_set_rules(sites[site].space, &rule, 1, &error));
}

void site_put(int site, const char *key, const uint8_t *bytes, size_t len, meshsync_reference *out)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = key == NULL ? MESHSYNC_CONTENT_NO_SYNC : 0};
    meshsync_content_writer *writer = NULL;
    API_OK(meshsync_content_create(sites[site].space, &options, &writer, &error));
    for (size_t at = 0, n = 0; at < len; at += n) {
        n = n == 77 ? 300000 : 77;
        n = n < len - at ? n : len - at;
        API_OK(meshsync_content_write(writer, (meshsync_bytes){bytes + at, n}, &error));
    }
    API_OK(meshsync_content_finish(writer, out, &error));
    if (key != NULL) {
        API_OK(meshsync_put(sites[site].space, "r", meshsync_bytes_of(key), &out->value, NULL,
                            &error));
    }
}

void site_put_random(int site, const char *key, uint64_t seed, size_t len, meshsync_reference *out)
{
    site_put(site, key, sites_bytes(seed, len), len, out);
}

void site_check(int site, const meshsync_reference *reference, uint64_t seed, size_t len)
{
    const uint8_t *expected = sites_bytes(seed, len);
    meshsync_content *content = NULL;
    size_t at = 0;
    API_OK(meshsync_content_open(sites[site].space, &reference->value, &patient, &content, &error));
    for (size_t got = 1; got > 0; at += got) {
        API_OK(meshsync_content_read(content, at, piece, sizeof piece, &got, &error));
        assert_true(at + got <= len && memcmp(piece, expected + at, got) == 0);
    }
    assert_int_equal(at, len);
    meshsync_content_close(content);
}

const meshsync_content_info *site_info(int site, const meshsync_reference *reference,
                                       uint64_t flags)
{
    static meshsync_content_info info = {.size = sizeof info};
    const meshsync_content_options options = {.size = sizeof options, .flags = flags};
    API_OK(
        meshsync_content_get_info(sites[site].space, &reference->value, &options, &info, &error));
    return &info;
}

const meshsync_content_status *site_status(int site)
{
    static meshsync_content_status status = {.size = sizeof status};
    do {
        API_OK(meshsync_content_get_status(sites[site].space, &status, &error));
    } while (status.stall == MESHSYNC_STALL_INDEXING);
    return &status;
}

bool site_has(int site, const meshsync_reference *reference)
{
    return site_info(site, reference, 0)->complete != 0;
}

static int32_t cancel_at_stall(void *user, const meshsync_content_progress *progress)
{
    return progress->stall == (int32_t) * (meshsync_stall *)user && progress->reason[0] != '\0';
}

void site_stalls(int site, const meshsync_reference *reference, meshsync_stall stall)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .progress = cancel_at_stall,
                                              .user = &stall,
                                              .timeout_ms = API_WAIT_MS};
    API_FAILS(MESHSYNC_E_CANCELLED,
              meshsync_content_fetch(sites[site].space, &reference->value, 1, &options, &error));
}

void site_damage(int site, const meshsync_reference *reference)
{
    const char *path = site_info(site, reference, 0)->path;
    assert_int_equal(chmod(path, 0600), 0);
    const int fd = open(path, O_WRONLY);
    assert_int_equal(pwrite(fd, "damaged", 7, MIB / 2), 7);
    assert_int_equal(close(fd), 0);
}
