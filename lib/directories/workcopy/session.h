/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Push and pull, which keep versions of a directory or a file. This header runs one such call: it
 * opens the path, the node and the space on request, and msy_wc_run() closes them. The formats are
 * in docs/internals/versions.md and docs/reference/pins.md.
 *
 * Terms
 *   working copy  The user's directory or file at PATH. One space holds all its versions.
 *   listing       Sorted paths, each with its kind, executable bit, length and content id.
 *   version       A tag of the space, with the hash of its listing and the ids of its parents.
 *   head          A latest version. Concurrent pushes leave several, until one merges them.
 *   pin           The file PATH.mesh, which names a version and is meant to be committed to Git.
 *   record        The local file .meshwork/NAME/record beside PATH. It names up to three versions:
 *                 `base`, which was last pushed or pulled here, and `pushing` and `pulling`, the
 *                 targets of unfinished calls.
 *   keeper        A node that keeps the bytes of all versions. A clone is not one.
 *   delivery      Handing a version to a storage, a relay or another member.
 *
 * Invariants
 *   1. Only the call that holds the lock in .meshwork/NAME writes the record, the saved listings,
 *      the pin or the user's files. It replaces each file by a rename, so none is half written.
 *   2. The bytes that a push has read are durable, in the node or in the storage, before any
 *      commit refers to them.
 *   3. The current state of the space may be half of a push, so only tags are read as versions. A
 *      push tags a state only after comparing it with the listing.
 *   4. The record names a version in `pushing` before that version exists. A repeated push
 *      therefore finds it, and does not mistake it for the work of another member.
 *   5. A push pins a new version only after its delivery, unless the node is a keeper or the push
 *      is offline. Otherwise Git could spread a pin whose files nobody serves.
 *   6. A pull changes the user's files only while the record names its target in `pulling`. A push
 *      refuses meanwhile, because it would record a mix of two versions.
 *   7. Without --force, a pull replaces or removes a file only if a version has its bytes, or if
 *      it was erased. Just before that, it checks that the file is still the one that it scanned.
 *
 * Any writer can forge a version, and Git can deliver any pin, so both are validated as input.
 *
 * The durable steps of a push (push.c), and what a crash after each one leaves
 *   1. For a first push, create the space, save its recovery key, and save its id in the record.
 *      After a crash, the next push finds the space by its reservation (new_space.h), and replaces
 *      it if the key was not saved.
 *   2. Store the new contents. Unreferenced bytes expire in a node, or await a prune in a storage.
 *   3. Save the listing, and commit the differences. The next push overwrites that state.
 *   4. Create the file `undelivered`, and set `pushing`. The next push finds no such version, and
 *      starts again from `base`.
 *   5. Publish the tags, the version and the head in one change. The next push adopts the version.
 *   6. Set `base`, and deliver. While `pushing` is set, the next push repeats the delivery.
 *   7. Write the pin, and then clear `pushing`.
 *
 * The durable steps of a pull (update.c)
 *   1. Fetch the files into .meshwork/NAME/staged. The working copy is untouched, and the next
 *      pull reuses them.
 *   2. Set `pulling`.
 *   3. Remove the old files, and rename the staged ones into place. The working copy is a mix of
 *      two versions until the next pull, which accepts a file from any version as unedited.
 *   4. Save the listing, and write the pin. `pulling` is still set, so a pull must follow.
 *   5. Set `base`, and clear `pulling`. Then delete the staged files and the old listings, or
 *      leave them to the next pull.
 * A pull that has no file to change starts at step 4, and never sets `pulling`.
 */
#ifndef MSY_WORKCOPY_SESSION_H
#define MSY_WORKCOPY_SESSION_H

#include "workcopy/call.h"

/* The options that a call accepts, as bits beside those of enum meshsync_workcopy_flag. */
enum {
    MSY_WC_TAKES_AT = 1 << 24,
    MSY_WC_TAKES_ONLY = 1 << 25,
    MSY_WC_TAKES_TAG = 1 << 26,
    MSY_WC_TAKES_TO = 1 << 27,
    MSY_WC_TAKES_GRACE = 1 << 28
};

struct msy_wc_command {
    const char *name;
    uint32_t takes;
    meshsync_status (*run)(struct msy_wc_call *call, const void *arguments);
};

/* Checks the options, runs a command, closes whatever the call has opened, and hands over the
 * report, whose `path`, `directory`, `space`, `version`, `pinned` and `error` it takes from the
 * call. Reports may be chained through `next`. */
meshsync_status msy_wc_run(const struct msy_wc_command *command, const void *arguments,
                           const meshsync_workcopy_options *options,
                           meshsync_workcopy_report **report, meshsync_error *error);

/* The steps of msy_wc_run(), for a call that outlasts one function. `full` has only its size. */
meshsync_status msy_wc_read_options(const struct msy_wc_command *command,
                                    const meshsync_workcopy_options *options,
                                    meshsync_workcopy_options *full, meshsync_error *error);
void msy_wc_begin(struct msy_wc_call *call);
/* Sets the members of the report that msy_wc_run() takes from the call. */
void msy_wc_describe(struct msy_wc_call *call);
/* Closes a node that the call has opened, unless it is that of a read key. Close the storage
 * first. */
void msy_wc_release_node(struct msy_wc_call *call);
void msy_wc_end(struct msy_wc_call *call);

/* Opens the place and the record, and reads the pin. A writer waits for the record's lock, but
 * gets E_BUSY if it has opened the node, for which the lock's holder may be waiting. */
meshsync_status msy_wc_open_path(struct msy_wc_call *call, const char *path, bool writes);
/* The step of it that opens the record of call->place. */
meshsync_status msy_wc_open_record(struct msy_wc_call *call, bool writes);
/* Returns E_STATE if call->place is a synced folder, or lies in one. */
meshsync_status msy_wc_refuse_synced(struct msy_wc_call *call);

enum msy_wc_access {
    MSY_WC_READS = 0,
    MSY_WC_WRITES = 1,   /* Also needed to sync. Owns the node, or attaches to its owner. */
    MSY_WC_CREATES = 2,  /* With WRITES: creates a missing node. */
    MSY_WC_OR_READS = 8, /* With WRITES: reads instead of waiting or failing. */
    MSY_WC_PUSHES = 16,  /* msy_wc_open_space(): prefers a write key, if one is set. */
    MSY_WC_USES_KEY = 4  /* msy_wc_open_space(): prefers a read key, if one is set. */
};
enum { MSY_WC_BROWSES = MSY_WC_WRITES | MSY_WC_OR_READS | MSY_WC_USES_KEY };
/* Chooses and opens the node. The path need not be open. */
meshsync_status msy_wc_open_node(struct msy_wc_call *call, uint32_t access);
/* Opens the node, and in it the space that the pin, or else the record, names. The first push of a
 * project's path has neither, and sets call->pin and call->collection first. */
meshsync_status msy_wc_open_space(struct msy_wc_call *call, uint32_t access);
/* Opens the temporary node of the read key for the space `id`, or of the only key for NULL. */
meshsync_status msy_wc_open_key(struct msy_wc_call *call, const char *keys, const uint8_t *id);
/* Sets *space to NULL if the node lacks it. */
meshsync_status msy_wc_find_space(struct msy_wc_call *call,
                                  const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                                  meshsync_space **space);
/* True while a call owns the node in this folder. It will close the node when it ends. */
bool msy_wc_node_is_borrowed(const char *directory);

/* A working copy, or only its space. */
struct msy_wc_subject {
    const char *path;
    meshsync_space *space;
    const char *collection; /* With a project's space, or NULL. */
    bool is_space;
};
/* Sets call->space, and checks that it holds versions. The record is opened for reading. */
meshsync_status msy_wc_open_subject(struct msy_wc_call *call, const struct msy_wc_subject *subject,
                                    uint32_t access);

#endif
