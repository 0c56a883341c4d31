/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file access.h
 * @brief Access control: rights, roles, administrators, revocation and invitations.
 *
 * In a version 1 space, every member has all rights, and no member can be removed until
 * meshsync_space_upgrade() is called.
 *
 * From space version 2 on, administrators grant and revoke rights. Each grant or revocation is an
 * access decision. Every administrator has a level, and a smaller level outranks a larger one. The
 * recovery key has level 0, the founder has level 1, and other administrators have levels 2 to
 * MESHSYNC_LEVEL_MAX. An administrator can change the rights of ordinary members, and of
 * administrators with a larger level number. Administrators of the same level cannot change each
 * other's rights.
 *
 * Threads: the functions in this header may be called from any thread.
 */
#ifndef MESHSYNC_ACCESS_H
#define MESHSYNC_ACCESS_H

#include <meshsync/read.h>
#include <meshsync/roles.h>

MESHSYNC_BEGIN_DECLS

/** The reason why a device has, or does not have, rights in a space. */
typedef enum meshsync_access_reason {
    MESHSYNC_ACCESS_STRANGER = 0,  /**< The device has not joined. */
    MESHSYNC_ACCESS_UNINVITED = 1, /**< The device joined with a ticket that this node does not know
                                        yet. */
    MESHSYNC_ACCESS_LATE = 2,      /**< The device joined after its ticket had expired. */
    MESHSYNC_ACCESS_UNPROVEN = 3,  /**< The device's proof that it holds the ticket is invalid. */
    MESHSYNC_ACCESS_INVITED = 4,   /**< The device joined with a valid ticket. */
    MESHSYNC_ACCESS_FOUNDER = 5,   /**< The device created the space. */
    /* The remaining reasons do not occur in version 1 spaces. */
    MESHSYNC_ACCESS_RECOVERY = 6, /**< The id is that of the recovery key. */
    MESHSYNC_ACCESS_DECIDED = 7,  /**< An administrator set the device's rights. */
    MESHSYNC_ACCESS_REMOVED = 8,  /**< An administrator revoked the device. */
    MESHSYNC_ACCESS_LET_IN = 9,   /**< A member admitted the device, which joined with a limited-use
                                       ticket. */
    MESHSYNC_ACCESS_CLOSED = 10,  /**< The device's ticket has not admitted it.
                                       meshsync_access.words gives the cause. */
    MESHSYNC_ACCESS_UNLABELLED = 11, /**< The device waits for the required label. Since 0.3. */
    MESHSYNC_ACCESS_READ_KEY = 12    /**< The id is a valid read or write key. Since 0.5. */
} meshsync_access_reason;

/** Size of the explanation in meshsync_access.words, including the terminating zero. */
#define MESHSYNC_ACCESS_WORDS_BYTES 512

/** The rights of one device in a space, and where they come from. */
typedef struct meshsync_access {
    size_t size;                             /**< Set this to the sizeof of the struct. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES];  /**< The device's node id. */
    uint8_t inviter[MESHSYNC_NODE_ID_BYTES]; /**< The issuer of the device's ticket, or zeros if
                                                  there is none or it is unknown here. */
    uint64_t rights;                         /**< Bitwise OR of enum meshsync_action flags. */
    uint64_t joined_ms;                      /**< When the device joined or created the space, in
                                                  Unix milliseconds by its own clock, or 0 if
                                                  unknown. */
    uint64_t invited_ms;                     /**< When the ticket was created, in Unix milliseconds
                                                  by the issuer's clock, or 0 if unknown. */
    int32_t reason;                          /**< enum meshsync_access_reason. */
    int32_t allowed;                         /**< 1 if the queried action is allowed.
                                                  meshsync_access_next() sets it to 1 if the device
                                                  has any right. */
    char words[MESHSYNC_ACCESS_WORDS_BYTES]; /**< An explanation in one English sentence,
                                                  zero-terminated. It mentions no times. */
    uint8_t author[MESHSYNC_NODE_ID_BYTES];  /**< The author of the access decision that applies, or
                                                  zeros if there is none. */
    uint64_t decided_ms;                     /**< When that decision was made, in Unix milliseconds
                                                  by its author's clock, or 0 if there is none. */
    uint64_t level;                          /**< The administrator level, or 0 if the device is not
                                                  an administrator. The recovery key also has 0. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];  /**< The name that the device gave itself,
                                                  zero-terminated, or "". */
    uint8_t reserved[7];                     /**< Always 0. */
    uint8_t ticket[MESHSYNC_NODE_ID_BYTES];  /**< Id of the invitation with which the device joined.
                                                  Zeros if there is none, and in version 1 spaces.
                                                  Since 0.3. */
    uint64_t withdrawn;                      /**< 1 if the device's membership rests only on a
                                                  withdrawn ticket. This happens if a ticket without
                                                  a use limit is withdrawn before its issuer has
                                                  seen the device join. An administrator should
                                                  revoke the device or grant it a role. Since
                                                  0.3. */
} meshsync_access;

/**
 * Iterate over the devices of a space. The founder comes first, and the others follow in order of
 * id. For the first call, set access->device to all zeros. Each call overwrites @p access with the
 * next device.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  There are no more devices.
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_next(meshsync_space *space,
                                                                     meshsync_access *access,
                                                                     meshsync_error *error);

/** A query for meshsync_access_explain(). */
typedef struct meshsync_access_question {
    size_t size;               /**< Set this to the sizeof of the struct. */
    const uint8_t *device;     /**< The node id of the device (MESHSYNC_NODE_ID_BYTES bytes). */
    const char *collection;    /**< A collection, which need not exist, or NULL for the whole
                                    space. */
    const meshsync_path *path; /**< A path in the collection, or NULL for the whole collection. */
    uint64_t action;           /**< Exactly one enum meshsync_action flag. */
} meshsync_access_question;

/**
 * Check whether a device may perform an action in a space, and explain why. All nodes that have the
 * same changes give the same answer.
 *
 * @param[in]  question  Used only during the call.
 * @param[out] access    Receives the answer in `allowed` and the explanation in `words`. The other
 *     fields describe how the device became a member.
 *
 * @retval MESHSYNC_OK         The question was answered, whether or not the action is allowed.
 * @retval MESHSYNC_E_INVALID  The device is NULL, the action is not exactly one flag, or the
 *     collection name or path is invalid.
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_access_explain(meshsync_space *space, const meshsync_access_question *question,
                        meshsync_access *access, meshsync_error *error);

/**
 * Set the display name of this device in a space. All nodes show the name in device lists,
 * histories and refusals. Each device chooses its own name, so a name is no proof of identity, and
 * no function accepts a name in place of an id.
 *
 * @param[in] name  At most MESHSYNC_NAME_BYTES_MAX bytes of UTF-8 without control characters, or ""
 *                  to remove the name.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The name is invalid.
 * @retval MESHSYNC_E_REFUSED  This device has been revoked.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_set_name(meshsync_space *space,
                                                                         const char *name,
                                                                         meshsync_error *error);

/* ---- Spaces with administrators ---- */

/** The largest administrator level, which is the lowest rank. */
#define MESHSYNC_LEVEL_MAX 15

/** Size of a buffer for the text of a recovery key, including the terminating zero. */
#define MESHSYNC_RECOVERY_KEY_BYTES 75

/** Options for meshsync_space_create_with(). */
typedef struct meshsync_space_plan {
    size_t size;          /**< Set this to the sizeof of the struct. */
    uint64_t version;     /**< The kind of space. 0 creates the default, a version 4 space. 3
                               creates one that release 0.5 can join, whose rows do not merge by
                               cell. 2 creates a strict version 2 space, in which only
                               administrators may change policies and erase values. */
    uint64_t compactable; /**< Applies only to a strict space. 0 retains all history forever. 1
                               allows compaction, as in all other spaces. Compaction requires some
                               trust: nodes accept the list of compacted changes from any member
                               that has the delete right (see docs/guides/compaction.md). */
    const char *label;    /**< NULL, or a label such as "eu" that the space requires forever. The
                               founder has it. Other devices receive no data until they are granted
                               it. A label has up to 64 ASCII letters, digits and characters of
                               "._-", and begins with a letter or digit. Since 0.3. */
} meshsync_space_plan;

/**
 * Create a space like meshsync_space_create(), with a choice of space version and a recovery key.
 *
 * The recovery key of a space outranks the founder. If the founder's device is lost or
 * stolen, meshsync_access_recover() uses the key to replace that device. The library does not store
 * the key, so write it down and keep it off the devices. Anyone who has the key has full control of
 * the space.
 *
 * @param[in]  plan   Used only during the call. NULL selects the defaults.
 * @param[out] key    A buffer of MESHSYNC_RECOVERY_KEY_BYTES bytes that receives the
 *     zero-terminated recovery key. The caller should wipe the buffer after use.
 *     Pass NULL to create a space without a recovery key.
 * @param[out] space  Receives the handle, which the node owns.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The name is invalid, or a field of @p plan is out of range.
 * @retval MESHSYNC_E_EXISTS   This node already has a space with that name.
 * @retval MESHSYNC_E_CLOCK    See meshsync_txn_commit().
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_create_with(meshsync_node *node, const char *name, const meshsync_space_plan *plan,
                           char *key, meshsync_space **space, meshsync_error *error);

/** Whether meshsync_space_upgrade() checks the releases of connected members. */
typedef enum meshsync_upgrade {
    MESHSYNC_UPGRADE_IF_READY = 0, /**< Fail if a connected member does not support the version; see
                                        meshsync_peer_info.space_version. */
    MESHSYNC_UPGRADE_ANYWAY = 1    /**< Upgrade without checking. */
} meshsync_upgrade;

/**
 * Upgrade a version 1 space to version 2. The upgrade replicates to every node and cannot be
 * reversed. Only the founder can upgrade a space, and the founder becomes its administrator.
 *
 * All data, members, rights and tickets are kept. The space does not get a recovery key. A node
 * whose release does not support version 2 receives no more data until it is updated, but its own
 * writes are still accepted.
 *
 * Let all members sync once before you revoke the first device. docs/guides/access.md explains why.
 *
 * @retval MESHSYNC_OK         The space was upgraded, or already had version 2 or later.
 * @retval MESHSYNC_E_REFUSED  This device is not the founder.
 * @retval MESHSYNC_E_STATE    A connected member, which @p error names, does not support version 2,
 *                             or this node has left the space.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_upgrade(meshsync_space *space,
                                                                       meshsync_upgrade when,
                                                                       meshsync_error *error);

/**
 * Upgrade a space to @p version, which is 2 to 4, under the rules of meshsync_space_upgrade().
 *
 * Version 3 adds named signers (MESHSYNC_ACTION_SIGN), and lets compaction discard the increments
 * of counters. Nodes of releases before 0.3 cannot join such a space, receive no more data from it,
 * and cannot open a store that contains it.
 *
 * Version 4 merges concurrent edits of a row by cell, and needs release 0.6. Afterwards, call
 * meshsync_conflicts_merge() for each table, to merge the edits from before the upgrade.
 *
 * @retval MESHSYNC_OK         The space was upgraded, or already had at least that version.
 * @retval MESHSYNC_E_INVALID  @p version is not 2, 3 or 4.
 * @retval MESHSYNC_E_REFUSED  This device is not the founder.
 * @retval MESHSYNC_E_STATE    A connected member, which @p error names, does not support the
 *                             version, or this node has left the space.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_upgrade_to(meshsync_space *space,
                                                                          uint64_t version,
                                                                          meshsync_upgrade when,
                                                                          meshsync_error *error);

/* ---- Access decisions ---- */

/** The rights that meshsync_access_grant() gives to a device. */
typedef struct meshsync_grant {
    size_t size;           /**< Set this to the sizeof of the struct. */
    const uint8_t *device; /**< The node id of the device (MESHSYNC_NODE_ID_BYTES bytes). The device
                                need not have joined. */
    uint64_t rights;       /**< An enum meshsync_role, or any other combination of rights that
                                includes MESHSYNC_ACTION_READ. MESHSYNC_ACTION_SIGN alone, with a
 level of 0, makes a member a signer and keeps its rights and level. */
    uint64_t level; /**< 2 to MESHSYNC_LEVEL_MAX to make the device an administrator of that level,
                         otherwise 0. */
    const char *label; /**< NULL, or the label that the space requires, which a device needs to
                            become a member. It keeps the label until it is revoked. Since 0.3. */
    uint64_t flags;    /**< MESHSYNC_REVOKE_OFFLINE, MESHSYNC_REVOKE_START or 0. Since 0.6. */
} meshsync_grant;

/**
 * Set the rights of a device from now on. The grant replaces all earlier decisions about the
 * device. The device's earlier writes are kept. A grant that takes rights away first syncs, as
 * meshsync_access_revoke() does.
 *
 * Granting rights to a revoked device reinstates it, and the writes that it made while revoked take
 * effect. If two decisions about one device are concurrent, the stricter one applies until an
 * administrator makes a new decision.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A field of @p grant is out of range.
 * @retval MESHSYNC_E_NOT_FOUND  MESHSYNC_ACTION_SIGN alone was granted to a device that is not a
 *     member.
 * @retval MESHSYNC_E_REFUSED  This device is not authorized to make that decision, or the space's
 *     version is too low. @p error gives the reason.
 * @retval MESHSYNC_E_UNREACHABLE  See meshsync_access_revoke().
 * @threads Any. Blocks on the disk and the network.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_grant(meshsync_space *space,
                                                                      const meshsync_grant *grant,
                                                                      meshsync_error *error);

/** What meshsync_access_revoke() does. The values can be combined with a bitwise OR. */
typedef enum meshsync_revoke {
    MESHSYNC_REVOKE_DEVICE = 0,  /**< Only the given device. The members that it invited or admitted
                                     keep their rights. */
    MESHSYNC_REVOKE_INVITED = 1, /**< The device and, recursively, the members that depend on it.
                                     These are the members that joined with its tickets, or that
                                     only it has admitted or granted rights. */
    MESHSYNC_REVOKE_STOLEN = 2,  /**< Do not sync first, and void the snapshots that the device has
                                      signed or will sign, except those that this node holds. A node
                                      that has already accepted a voided snapshot stops syncing the
                                      space, and must join it again. The device may have been
                                      revoked before. Since 0.3. */
    MESHSYNC_REVOKE_OFFLINE = 4, /**< Do not sync first, even if that excludes writes that other
                                      nodes have acknowledged, and leave the delivery to a later
                                      sync. Since 0.6. */
    MESHSYNC_REVOKE_START = 8,   /**< For a program that closes the node next: start the node if it
                                      has peers or a relay, and send the decision to all that
                                      answer. Since 0.6. */
    MESHSYNC_REVOKE_KEEP_TICKETS = 16, /**< Withdraw no ticket. Since 0.6. */
    MESHSYNC_REVOKE_ALL_TICKETS = 32   /**< Withdraw every open ticket. Since 0.6. */
} meshsync_revoke;

/**
 * Revoke a device, which removes it from the space. The device's writes that this node has already
 * received are kept. All its other writes are ignored (excluded) on every node. Nodes that know of
 * the revocation send the device no new data, but the device keeps the data that it already has.
 *
 * After a key rotation, the device's other keys are revoked too, except a later key that an
 * administrator has confirmed. A grant that takes rights away fails while such a key keeps them.
 *
 * The call first fetches from the space's storage, relay and peers. If the device can
 * write, the call fails unless the storage and the relay answer. In a space without either, a peer
 * must answer if this node has an address of another member. Peers need a started node.
 *
 * The call then delivers the revocation under the same rules, for a reader too. If that fails, the
 * revocation stands here, and repeating the call or any sync delivers it.
 *
 * The tickets that the device issued stop working, and those with which it joined are withdrawn in
 * the same change. In a space with a storage, so is every ticket without a use limit, because it
 * decrypts new data. meshsync_access_replace() and meshsync_access_recover() follow the same rules.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND    The device is not a member, and this device did not revoke it.
 * @retval MESHSYNC_E_REFUSED      See meshsync_access_grant().
 * @retval MESHSYNC_E_UNREACHABLE  This node may lack writes of the device, and nothing was changed.
 *     With MESHSYNC_REASON_SYNC_INCOMPLETE: the device is revoked here, but that is not delivered.
 * @threads Any. Blocks on the disk and the network.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_revoke(meshsync_space *space,
                                                                       const uint8_t *device,
                                                                       meshsync_revoke what,
                                                                       meshsync_error *error);

/**
 * Iterate, in order of id, over the invitations that meshsync_access_revoke() would withdraw. For
 * the first call, set @p id to all zeros. Returns MESHSYNC_E_END after the last invitation, and
 * fails if this device may not revoke @p device.
 *
 * @threads Any. Reads the store.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_access_next_ticket(meshsync_space *space, const uint8_t *device, meshsync_revoke what,
                            uint8_t id[MESHSYNC_NODE_ID_BYTES], meshsync_error *error);

/**
 * Iterate, in order of id, over the devices of which this node has writes without effect, because
 * the device lacked the right to make them. For the first call, set @p device to all zeros. Returns
 * MESHSYNC_E_END after the last device.
 *
 * @param[out] changes  Receives the number of the device's excluded changes that contain data.
 *
 * @threads Any. Reads the store. Each call visits all excluded changes.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_access_next_excluded(meshsync_space *space, uint8_t device[MESHSYNC_NODE_ID_BYTES],
                              uint64_t *changes, meshsync_error *error);

/**
 * Iterate, in order of id, over the members that MESHSYNC_REVOKE_INVITED would remove together with
 * @p device. For the first call, set access->device to all zeros. Returns MESHSYNC_E_END after the
 * last member. In each result, `inviter` is the issuer of the member's ticket, and `author` is the
 * device that admitted the member.
 *
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_invited(meshsync_space *space,
                                                                        const uint8_t *device,
                                                                        meshsync_access *access,
                                                                        meshsync_error *error);

/**
 * Grant a new device the rights of an old device and revoke the old device, in one atomic change.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The old device is not a member.
 * @retval MESHSYNC_E_REFUSED    See meshsync_access_grant().
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_replace(meshsync_space *space,
                                                                        const uint8_t *old_device,
                                                                        const uint8_t *new_device,
                                                                        meshsync_error *error);

/**
 * Use the recovery key to make this device an administrator of level 1, and optionally to revoke
 * another device. No revocation affects a copy of the key, whose holder can return and read all
 * that a storage gets later. To retire the key, move the data to a new space.
 *
 * @param[in] key      The recovery key from meshsync_space_create_with(). Letter case, spaces and
 *                     dashes are ignored.
 * @param[in] instead  The device to revoke, such as a lost founder, or NULL for none.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text is not a recovery key, because a character is wrong or
 *                             missing.
 * @retval MESHSYNC_E_REFUSED  The key belongs to another space.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_recover(meshsync_space *space,
                                                                        const char *key,
                                                                        const uint8_t *instead,
                                                                        meshsync_error *error);

/**
 * Like meshsync_access_replace(), and grant the new device the label that the space requires. A
 * label never passes from one device to another by itself.
 *
 * @param[in] label  As in meshsync_grant.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_access_replace_with(meshsync_space *space, const uint8_t *old_device,
                             const uint8_t *new_device, const char *label, meshsync_error *error);

/**
 * Like meshsync_access_recover(), and grant this device the label that the space requires.
 *
 * @param[in] label  As in meshsync_grant.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_recover_with(meshsync_space *space,
                                                                             const char *key,
                                                                             const uint8_t *instead,
                                                                             const char *label,
                                                                             meshsync_error *error);

/**
 * Like meshsync_access_replace_with(), with a choice of how to sync and which tickets to withdraw.
 *
 * @param[in] flags  Values of enum meshsync_revoke, other than INVITED and STOLEN.
 *
 * @threads Any. Blocks on the disk and the network.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_replace_flags(
    meshsync_space *space, const uint8_t *old_device, const uint8_t *new_device, const char *label,
    uint64_t flags, meshsync_error *error);

/**
 * Like meshsync_access_recover_with(), with the flags of meshsync_access_replace_flags().
 *
 * @threads Any. Blocks on the disk and the network.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_access_recover_flags(meshsync_space *space, const char *key, const uint8_t *instead,
                              const char *label, uint64_t flags, meshsync_error *error);

/** One access decision: a grant or a revocation. */
typedef struct meshsync_decision {
    size_t size;                            /**< Set this to the sizeof of the struct. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The device that the decision is about. */
    uint8_t author[MESHSYNC_NODE_ID_BYTES]; /**< The device that made the decision. */
    uint64_t place;                         /**< The decision's position (LSN) in this node's
                                                 log. */
    uint64_t decided_ms; /**< When the decision was made, in Unix milliseconds by the author's
                              clock. */
    uint64_t rights;     /**< The rights granted, or 0 for a revocation. */
    uint64_t level;      /**< The administrator level granted, or 0 for none. */
} meshsync_decision;

/**
 * Iterate over all access decisions of a space, in order of device id and newest first for each
 * device. The list includes superseded decisions, and decisions whose author was not authorized to
 * make them. For the first call, set all fields of @p decision except `size` to zero. Returns
 * MESHSYNC_E_END after the last decision.
 *
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_decision_next(meshsync_space *space,
                                                                       meshsync_decision *decision,
                                                                       meshsync_error *error);

/* ---- Invitations ---- */

/** An invitation, which is the replicated record of a ticket. */
typedef struct meshsync_invite {
    size_t size;                             /**< Set this to the sizeof of the struct. */
    uint8_t id[MESHSYNC_NODE_ID_BYTES];      /**< The unique id of the invitation. */
    uint8_t inviter[MESHSYNC_NODE_ID_BYTES]; /**< The device that issued the ticket. */
    uint64_t made_ms;                        /**< When the ticket was created, in Unix milliseconds
                                                  by the issuer's clock. */
    uint64_t expires_ms;                     /**< The expiry time, as in meshsync_space_invite(). A
                                                  listed invitation has 0 if it never expires. */
    uint64_t uses;                           /**< Maximum number of devices that the ticket admits,
                                                  or 0 for no limit. */
    uint64_t used;                           /**< Number of devices that the ticket has admitted. */
    uint64_t rights;                         /**< The rights that admitted devices get. */
    uint64_t own;                            /**< 1 if the ticket lets the issuer's user add another
                                                  of their own devices. */
    uint64_t open;                           /**< 1 if the ticket still admits devices. 0 if it has
                                                  expired, was withdrawn or is used up. Also 0 if
                                                  its issuer lacks the invite right, or lacked that
                                                  right when creating the ticket. */
} meshsync_invite;

/**
 * Create a ticket like meshsync_space_invite(), with a choice of expiry time, number of uses and
 * rights. A ticket never makes a device an administrator. A device that has joined but not yet
 * synced can create tickets. If that device turns out to lack the invite right, its tickets admit
 * nobody.
 *
 * Setting `own` to 1 creates a ticket for another device of the same user. By default such a ticket
 * admits one device and expires after ten minutes. The new device can be admitted only by one of
 * that user's existing devices.
 *
 * @param[in]  wish  The settings of the ticket. Only expires_ms, uses, rights and own are read. If
 *     rights is 0, the ticket grants MESHSYNC_ROLE_MEMBER.
 * @param[out] text  A buffer of MESHSYNC_TICKET_TEXT_BYTES_MAX bytes that receives the
 *     zero-terminated ticket. Keep the text secret.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A field of @p wish is out of range.
 * @retval MESHSYNC_E_REFUSED  This device lacks the invite right, or the space has version 1, which
 *     supports no setting other than expires_ms.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_invite_create(meshsync_space *space,
                                                                       const meshsync_invite *wish,
                                                                       char *text,
                                                                       meshsync_error *error);

/**
 * Iterate over the invitations of a space in order of id. For the first call, set invite->id to all
 * zeros. Returns MESHSYNC_E_END after the last invitation.
 *
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_invite_next(meshsync_space *space,
                                                                     meshsync_invite *invite,
                                                                     meshsync_error *error);

/**
 * Like meshsync_invite_next(), but skip the invitations that are not open.
 *
 * @threads Any. Reads the store.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_invite_next_open(meshsync_space *space,
                                                                          meshsync_invite *invite,
                                                                          meshsync_error *error);

/**
 * Withdraw an invitation, so that its ticket admits no more devices. Its issuer and any
 * administrator can do that. Devices that this node has already seen join remain members.
 *
 * A ticket without a use limit may already have been used by a device that this node has not seen
 * yet. When this node learns of such a device, it raises an alarm and sets
 * meshsync_access.withdrawn. If this node is an administrator, it also revokes that device. An
 * administrator therefore first syncs, as meshsync_access_revoke() does.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The invitation does not exist.
 * @retval MESHSYNC_E_REFUSED    This device may not withdraw it, or the space has version 1.
 * @retval MESHSYNC_E_UNREACHABLE  See meshsync_access_revoke().
 * @threads Any. Blocks on the disk and the network.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_invite_withdraw(meshsync_space *space,
                                                                         const uint8_t *id,
                                                                         meshsync_error *error);

/**
 * Like meshsync_invite_withdraw(), with MESHSYNC_REVOKE_OFFLINE or MESHSYNC_REVOKE_START.
 *
 * @threads Any. Blocks on the disk and the network.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_invite_withdraw_flags(
    meshsync_space *space, const uint8_t *id, uint64_t flags, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
