/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the storage in memory. Spaces without files call it only on the test's thread. */
#include "unit/storage/log_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/error.h"
#include "secure/crypto.h"

struct team team;

static meshsync_status shelf_begin(struct team_member *member, bool *acts, meshsync_error *error)
{
    if (team.meanwhile != NULL) {
        team.meanwhile();
    }
    team.requests++;
    *acts = member->requests_left != 0 || member->loses_reply;
    if (member->requests_left == 0) {
        member->loses_reply = false;
        return msy_fail(error, MESHSYNC_E_UNREACHABLE, "the test has cut the connection");
    }
    member->requests_left--;
    return MESHSYNC_OK;
}

static bool shelf_matches(size_t index, const char *prefix)
{
    return team.objects[index].is_present &&
           strncmp(team.objects[index].name, prefix, strlen(prefix)) == 0;
}

struct shelf_object *shelf_last(const char *prefix)
{
    for (size_t i = team.count; i > 0; i--) {
        if (shelf_matches(i - 1, prefix)) {
            return &team.objects[i - 1];
        }
    }
    return NULL;
}

size_t shelf_count(const char *prefix)
{
    size_t count = 0;
    for (size_t i = 0; i < team.count; i++) {
        count += shelf_matches(i, prefix) ? 1 : 0;
    }
    return count;
}

/* A repair may put such an object again, in place of a damaged copy. */
static bool shelf_is_intact_key(const char *name, meshsync_bytes bytes)
{
    uint8_t id[16];
    char hex[2 * sizeof id + 1] = "";
    const char *kind = strstr(name, "keys");
    msy_hash(id, sizeof id, &bytes, 1);
    msy_hex_encode(hex, id, sizeof id);
    return kind != NULL && strcmp(kind + strlen("keys/"), hex) == 0;
}

static meshsync_status shelf_put(void *user, const char *name, meshsync_bytes bytes,
                                 meshsync_error *error)
{
    bool acts = false;
    const meshsync_status status = shelf_begin(user, &acts, error);
    assert_true(team.count < SHELF_OBJECTS_MAX && bytes.len <= MESHSYNC_COLD_OBJECT_BYTES_MAX);
    struct shelf_object *old = shelf_last(name);
    /* All other objects are immutable. */
    assert_true(old == NULL || strcmp(name, "id") == 0 || shelf_is_intact_key(name, bytes));
    if (acts && old != NULL) {
        old->is_present = false;
    }
    if (acts) {
        struct shelf_object *object = &team.objects[team.count++];
        *object =
            (struct shelf_object){.data = malloc(bytes.len), .len = bytes.len, .is_present = true};
        (void)snprintf(object->name, sizeof object->name, "%s", name);
        memcpy(object->data, bytes.data, bytes.len);
    }
    return status;
}

static meshsync_status shelf_get(void *user, const char *name, uint64_t offset, void *buffer,
                                 size_t *len, meshsync_error *error)
{
    bool acts = false;
    const meshsync_status status = shelf_begin(user, &acts, error);
    const struct shelf_object *object = shelf_last(name);
    if (status != MESHSYNC_OK || object == NULL) {
        return status != MESHSYNC_OK ? status : msy_fail(error, MESHSYNC_E_NOT_FOUND, "no object");
    }
    const size_t start = offset < object->len ? (size_t)offset : object->len;
    *len = *len < object->len - start ? *len : object->len - start;
    memcpy(buffer, object->data + start, *len);
    team.downloaded += *len;
    return status;
}

static meshsync_status shelf_remove(void *user, const char *name, meshsync_error *error)
{
    bool acts = false;
    const meshsync_status status = shelf_begin(user, &acts, error);
    struct shelf_object *object = shelf_last(name);
    if (((struct team_member *)user)->cannot_delete) {
        return msy_fail(error, MESHSYNC_E_REFUSED, "these credentials cannot delete");
    }
    if (acts && object != NULL) {
        object->is_present = false;
    }
    return status;
}

/* Like a real listing, it may miss what comes or goes while it runs. */
static meshsync_status shelf_list(void *user, const char *prefix, meshsync_cold_listed_fn listed,
                                  void *listing, meshsync_error *error)
{
    bool acts = false;
    meshsync_status status = shelf_begin(user, &acts, error);
    const size_t count = team.count;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (i + 2 == count && team.meanwhile != NULL) {
            team.meanwhile();
        }
        status = shelf_matches(i, prefix)
                     ? listed(listing, team.objects[i].name, team.objects[i].len)
                     : status;
    }
    return status;
}

void team_open(int member)
{
    struct team_member *own = &team.at[member];
    const meshsync_cold_tier backend = {sizeof backend, own,        shelf_put, shelf_get,
                                        shelf_remove,   shelf_list, NULL};
    meshsync_error error;
    if (own->node != NULL) {
        assert_int_equal(meshsync_node_close(own->node), MESHSYNC_OK);
    } else {
        api_folder(own->folder);
    }
    own->node = api_open(own->folder);
    own->requests_left = -1;
    assert_int_equal(meshsync_node_id(own->node, own->id), MESHSYNC_OK);
    API_OK(meshsync_storage_register(own->node, SHELF_URL, &backend, &error));
    if (own->space != NULL) {
        API_OK(meshsync_space_find(own->node, "s", &own->space, &error));
    }
}

void team_join(int member, const char *ticket)
{
    meshsync_error error;
    team_discard(member);
    team_open(member);
    API_OK(meshsync_space_join(team.at[member].node, ticket, "s", &team.at[member].space, &error));
}

void team_discard(int member)
{
    if (team.at[member].node != NULL) {
        assert_int_equal(meshsync_node_close(team.at[member].node), MESHSYNC_OK);
        api_remove(team.at[member].folder);
    }
    memset(&team.at[member], 0, sizeof team.at[member]);
}

meshsync_status team_sync(int member, uint64_t flags, meshsync_error *error)
{
    const meshsync_content_options options = {.size = sizeof options, .flags = flags};
    return meshsync_storage_sync(team.at[member].space, &options, error);
}

meshsync_storage_info team_info(int member)
{
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_error error;
    API_OK(meshsync_storage_get(team.at[member].space, &info, &error));
    return info;
}

int team_setup(void **state)
{
    meshsync_error error;
    (void)state;
    team_open(0);
    team.at[0].space = api_space(team.at[0].node);
    API_OK(meshsync_storage_add(team.at[0].space, SHELF_URL, NULL, NULL, &error));
    API_OK(meshsync_space_invite(team.at[0].space, 0, team.ticket, &error));
    return 0;
}

int team_teardown(void **state)
{
    (void)state;
    for (int i = 0; i < TEAM_MAX; i++) {
        team_discard(i);
    }
    for (size_t i = 0; i < team.count; i++) {
        free(team.objects[i].data);
    }
    memset(&team, 0, sizeof team);
    return 0;
}
