/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file roles.h
 * @brief The actions that a device can be allowed to perform, and the roles that combine them.
 */
#ifndef MESHSYNC_ROLES_H
#define MESHSYNC_ROLES_H

/**
 * The actions that a device can be allowed to perform. A device's rights are a bitwise OR of these
 * flags. Programs should ignore flags that they do not know.
 */
typedef enum meshsync_action {
    MESHSYNC_ACTION_READ = 1,    /**< Receive the data of the space. */
    MESHSYNC_ACTION_WRITE = 2,   /**< Create collections and write values. */
    MESHSYNC_ACTION_DELETE = 4,  /**< Delete values. */
    MESHSYNC_ACTION_TAG = 8,     /**< Create, move and delete tags and aliases. */
    MESHSYNC_ACTION_INVITE = 16, /**< Create tickets with which other devices can join. */
    MESHSYNC_ACTION_SIGN = 32 /**< Sign the snapshots that compaction needs, without waiting for the
                                   administrators. Only an administrator of a version 3 space can
                                   give this right, and no ticket gives it. See
                                   docs/guides/compaction.md. Since 0.3. */
} meshsync_action;

/** Roles, which are common combinations of enum meshsync_action flags. */
typedef enum meshsync_role {
    MESHSYNC_ROLE_READER = 1, /**< Read only. */
    MESHSYNC_ROLE_WRITER = 7, /**< Read, write and delete. */
    MESHSYNC_ROLE_MEMBER = 31 /**< All rights: read, write, delete, tag and invite. */
} meshsync_role;

#endif
