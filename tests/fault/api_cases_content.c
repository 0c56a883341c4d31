/* SPDX-License-Identifier: Apache-2.0 */
/* The cases of the public functions for contents. */
#include "fault/api_fixture.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meshsync/spool.h>

#include "unit/files/objects.h"

#define THEN(call) (status = status == MESHSYNC_OK ? (call) : status)

static uint8_t written[3000];

static meshsync_status content_new(struct api_world *world, meshsync_reference *reference)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_CONTENT_NO_SYNC};
    meshsync_content_writer *writer = NULL;
    world->number += 1;
    memcpy(written, &world->number, sizeof world->number);
    meshsync_status status =
        meshsync_content_create(world->spaces[0], &options, &writer, &world->error);
    THEN(meshsync_content_write(writer, (meshsync_bytes){written, sizeof written}, &world->error));
    if (status != MESHSYNC_OK) {
        meshsync_content_discard(writer);
    }
    THEN(meshsync_content_finish(writer, reference, &world->error));
    return THEN(meshsync_content_sync(world->spaces[0], &world->error));
}

static meshsync_status content_check(struct api_world *world, int at, const meshsync_value *value)
{
    static uint8_t found[sizeof written + 1];
    const meshsync_content_options options = {.size = sizeof options,
                                              .timeout_ms = world->patience_ms};
    meshsync_content *content = NULL;
    size_t got = 0;
    meshsync_status status =
        meshsync_content_open(world->spaces[at], value, &options, &content, &world->error);
    THEN(meshsync_content_read(content, 0, found, sizeof found, &got, &world->error));
    meshsync_content_close(content);
    assert_true(status != MESHSYNC_OK ||
                (got == sizeof written && memcmp(found, written, got) == 0));
    return status;
}

meshsync_status api_case_content_local(struct api_world *world)
{
    static meshsync_content_info info = {.size = sizeof info};
    const meshsync_content_options options = {.size = sizeof options,
                                              .timeout_ms = world->patience_ms};
    meshsync_content_description description = {.size = sizeof description};
    meshsync_space *space = world->spaces[0];
    meshsync_error *error = &world->error;
    meshsync_reference reference;
    char path[API_PATH_BYTES_MAX];
    api_join(path, world->folder, "saved");
    meshsync_status status = content_new(world, &reference);
    THEN(meshsync_content_save(space, &reference.value, path, &options, error));
    THEN(meshsync_content_add(space, path, NULL, &reference, error));
    THEN(meshsync_content_describe(&reference.value, &description, error));
    THEN(meshsync_content_get_info(space, &reference.value, NULL, &info, error));
    assert_true(status != MESHSYNC_OK || info.local_bytes == description.bytes);
    return THEN(content_check(world, 0, &reference.value));
}

meshsync_status api_case_content_manage(struct api_world *world)
{
    static meshsync_content_status totals = {.size = sizeof totals};
    meshsync_content_rule rule = {.size = sizeof rule, .pattern = "**"};
    meshsync_content_pin_info pin = {.size = sizeof pin};
    meshsync_content_report report = {.size = sizeof report};
    meshsync_content_peer peer = {.size = sizeof peer};
    meshsync_space *space = world->spaces[1];
    meshsync_error *error = &world->error;
    meshsync_reference reference;
    meshsync_status status = content_new(world, &reference);
    THEN(meshsync_content_set_rules(space, &rule, 1, error));
    THEN(meshsync_content_rule_at(space, 0, &rule, error));
    THEN(meshsync_content_pin(space, "pin", &reference.value, 1, error));
    THEN(meshsync_content_pin_next(space, "", &pin, error));
    THEN(meshsync_content_unpin(space, pin.name, error));
    THEN(meshsync_content_abandon(space, &reference.value, 1, error));
    THEN(meshsync_content_verify(space, NULL, &report, error));
    THEN(meshsync_content_clean(space, NULL, &report, error));
    THEN(meshsync_content_get_status(space, &totals, error));
    if (status != MESHSYNC_OK) {
        return status;
    }
    assert_int_equal(totals.missing_count, 0);
    status = meshsync_content_peer_at(space, 0, &peer, error);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status; /* A fault may end the session. */
}

meshsync_status api_case_content_fetch(struct api_world *world)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .timeout_ms = world->patience_ms};
    const meshsync_bytes key = meshsync_bytes_of("file");
    meshsync_space *space = world->spaces[1];
    meshsync_error *error = &world->error;
    meshsync_reference reference;
    meshsync_token token;
    meshsync_status status = content_new(world, &reference);
    THEN(meshsync_put(world->spaces[0], "r", key, &reference.value, &token, error));
    THEN(meshsync_content_prefetch_range(space, &reference.value, 1, 1, error));
    THEN(meshsync_content_prefetch(space, &reference.value, 1, error));
    THEN(meshsync_content_wait(space, &token, 0, &options, error));
    THEN(meshsync_wait_commit(space, &token, 0, 0, error));
    THEN(meshsync_content_fetch(space, &reference.value, 1, &options, error));
    THEN(meshsync_content_ready(space, "r", &(meshsync_path){&key, 1}, &reference, error));
    return THEN(content_check(world, 1, &reference.value));
}

meshsync_status api_case_spool(struct api_world *world)
{
    const meshsync_bytes key = meshsync_bytes_of("0123456789abcdef0123456789abcdef");
    char found[5];
    const int fd = memfd_create("spool", MFD_CLOEXEC);
    meshsync_status status =
        meshsync_spool_write(fd, key, 1, meshsync_bytes_of("data"), &world->error);
    THEN(meshsync_spool_read(fd, key, 0, found, sizeof found, &world->error));
    assert_true(status != MESHSYNC_OK || memcmp(found, "\0data", sizeof found) == 0);
    size_t got = 0;
    THEN(meshsync_local_read("/proc/self/exe", 1, found, 3, &got, &world->error));
    assert_true(status != MESHSYNC_OK || (got == 3 && memcmp(found, "ELF", 3) == 0));
    assert_string_equal(meshsync_folder_watch_text(MESHSYNC_FOLDER_WATCHED), "");
    (void)close(fd);
    return status;
}

meshsync_status api_case_cold(struct api_world *world)
{
    static meshsync_cold_status cold = {.size = sizeof cold};
    const meshsync_content_options options = {.size = sizeof options,
                                              .timeout_ms = world->patience_ms};
    meshsync_reference reference;
    api_join(objects.path, world->folder, "objects");
    (void)mkdir(objects.path, 0700);
    objects.is_cancelled = false;
    meshsync_status status = meshsync_cold_attach(world->nodes[0], &objects_tier, &world->error);
    status = status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status;
    THEN(content_new(world, &reference));
    THEN(meshsync_content_pin(world->spaces[0], "cold", &reference.value, 1, &world->error));
    THEN(meshsync_cold_flush(world->spaces[0], &options, &world->error));
    THEN(meshsync_cold_count_erased_spaces(world->nodes[0], &(uint32_t){0}, &world->error));
    THEN(meshsync_cold_abandon(world->nodes[1], &world->error));
    THEN(meshsync_cold_get_status(world->spaces[0], &cold, &world->error));
    assert_true(status != MESHSYNC_OK || (cold.count > 0 && cold.damaged_count == 0));
    return THEN(content_check(world, 0, &reference.value));
}
