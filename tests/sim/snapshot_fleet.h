/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The simulated nodes of a snapshot schedule, and two ways to sync them. Normally the fixture hands
 * changes, images and tags from one replica state machine to another, which is fast. In a networked
 * schedule it only opens and closes links, and the sync state machines do the rest.
 */
#ifndef TESTS_SIM_SNAPSHOT_FLEET_H
#define TESTS_SIM_SNAPSHOT_FLEET_H

#include <setjmp.h>

#include "sim/access_fixture.h"
#include "sim/snapshot_oracle.h"

/* What the schedules must reach. Only direct syncing counts the items from FLEET_ADOPTIONS on. */
enum fleet_count {
    FLEET_SIGNED,
    FLEET_INSTALLS,
    FLEET_JOINS,
    FLEET_DISCARDED,
    FLEET_RESTORES,
    FLEET_LOST_DISKS,
    FLEET_UNDOS,
    FLEET_REDOS,
    FLEET_EXCLUDING,
    FLEET_OVERTAKEN,
    FLEET_TAGS,
    FLEET_TAGS_LOST,
    FLEET_ADOPTIONS,
    FLEET_RESUMED,
    FLEET_REJECTED,
    FLEET_TAGS_FETCHED,
    FLEET_COUNTS
};

/* What a node has, by its version vector and its certificates. */
struct fleet_view {
    struct fold_set changes, tips, sealed;
    uint32_t snapshots;
};

extern struct fleet {
    uint64_t seed;
    bool networked, verbose;
    bool nobody_signs;
    bool altered; /* True once a download has been corrupted. */
    uint64_t counts[FLEET_COUNTS];
    meshsync_error error;
    jmp_buf failed;
} fleet;

/* Prints the seed and the message, and jumps to fleet.failed. */
_Noreturn void fleet_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
void fleet_note(const char *format, ...) __attribute__((format(printf, 1, 2)));
void fleet_must(meshsync_status status, const char *call);
#define MUST(call) fleet_must((call), #call)
uint32_t fleet_draw(uint32_t bound);

/* Creates `club` with empty, unconnected nodes. The oracle gets every change that they write. */
void fleet_begin(uint32_t nodes);
struct msy_store_txn *fleet_read(uint32_t node);
struct fleet_view fleet_view(uint32_t node);
/* Runs an event in the node's space. Returns its answer, or zeros if it has none. */
struct msy_replica_effect fleet_event(uint32_t node, struct msy_replica_event event);
/* Runs up to `steps` short steps of background work. */
void fleet_work(uint32_t node, uint32_t steps);
void fleet_wait(uint64_t ms);
/* Gives `to` what `from` has, unless the link breaks or corrupts it. Work may remain unfinished. */
void fleet_pull(uint32_t to, uint32_t from);
/* Syncs the neighbours in a line, without faults, until nothing moves. */
void fleet_heal(const uint32_t *line, uint32_t count);

#endif
