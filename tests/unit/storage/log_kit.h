/* SPDX-License-Identifier: Apache-2.0 */
/* A team of stopped nodes that share a storage in memory, which a test can change or fail. */
#ifndef TESTS_STORAGE_LOG_KIT_H
#define TESTS_STORAGE_LOG_KIT_H

#include "unit/api/api_kit.h"

#include <stdbool.h>

#include <meshsync/storage.h>

#define SHELF_URL "memory://team"
enum { SHELF_OBJECTS_MAX = 4096, TEAM_MAX = 8 };

/* A deleted object keeps its entry, so that it can be replayed. */
struct shelf_object {
    char name[96];
    uint8_t *data;
    size_t len;
    bool is_present, is_changed;
};

struct team_member {
    char folder[API_PATH_BYTES_MAX];
    meshsync_node *node;
    meshsync_space *space;
    uint8_t id[32];
    int64_t requests_left; /* Then all fail, as after a kill. Negative for no limit. */
    bool loses_reply;      /* The first failed request takes effect. */
    bool cannot_delete;
};

extern struct team {
    struct team_member at[TEAM_MAX];
    struct shelf_object objects[SHELF_OBJECTS_MAX];
    size_t count;
    uint64_t requests, downloaded;
    void (*meanwhile)(void); /* Runs before each request, and in the middle of each listing. */
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
} team;

/* Member 0 founds a space with the storage, and issues team.ticket. */
int team_setup(void **state);
int team_teardown(void **state);
/* Opens a member's node, or closes it and opens it again. */
void team_open(int member);
void team_join(int member, const char *ticket);
void team_discard(int member);
meshsync_status team_sync(int member, uint64_t flags, meshsync_error *error);
meshsync_storage_info team_info(int member);
size_t shelf_count(const char *prefix);
/* Returns the newest object that is present. */
struct shelf_object *shelf_last(const char *prefix);

#endif
