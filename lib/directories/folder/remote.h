/* SPDX-License-Identifier: Apache-2.0 */
/* Carries the calls of folder.h from a client process to the owner of the node. */
#ifndef MSY_FOLDER_REMOTE_H
#define MSY_FOLDER_REMOTE_H

#include "folder/commands.h"
#include "folder/folder.h"
#include "folder/registry.h"
#include "ipc/protocol.h"

/* Each operation, with its arguments and then its result. The first three are not repeatable. */
enum msy_folder_op {
    MSY_FOLDER_OP_ADD,     /* data (directory, ignore lines, work_dir, the options), fd. */
    MSY_FOLDER_OP_REMOVE,  /* No arguments. */
    MSY_FOLDER_OP_COMMAND, /* number (the command), data (the pattern, if any): uint64_t. */
    MSY_FOLDER_OP_SYNC,    /* number (the timeout). */
    MSY_FOLDER_OP_INFO,    /* number (the index, if there is no collection): the info. */
    MSY_FOLDER_OP_LIST,    /* data (a position): items, and the next position. */
    MSY_FOLDER_OP_PATTERNS /* No arguments: the folder's own ignore patterns, as a text. */
};

struct msy_folder_remote {
    enum msy_folder_op op;
    const char *collection;
    uint64_t number;
    meshsync_bytes data; /* Texts include their terminating zero. */
    const int *fd;
    void *result;
    size_t result_size;
};

/* The client's side. The name of the collection is valid, and `error` is not NULL. */
meshsync_status msy_folder_remote_call(meshsync_space *space, const struct msy_folder_remote *call,
                                       meshsync_error *error);
meshsync_status msy_folder_remote_add(const struct msy_folder_request *request,
                                      meshsync_error *error);
meshsync_status msy_folder_remote_list(meshsync_space *space, const char *collection,
                                       struct msy_folder_listing *listing, meshsync_error *error);
/* Implements the `request` hook. */
meshsync_status msy_folder_remote_serve(meshsync_space *space,
                                        const struct msy_share_message *message, int fd,
                                        struct msy_buf *reply, meshsync_error *error);

/* Defined in api.c. Like the public functions, these take the application's handle. */
meshsync_status msy_folder_list_from(meshsync_space *space, const char *collection,
                                     struct msy_folder_listing *listing, meshsync_error *error);
meshsync_status msy_folder_run_command(meshsync_space *space, const char *collection,
                                       enum msy_folder_command command, const char *pattern,
                                       uint64_t *count, meshsync_error *error);

#endif
