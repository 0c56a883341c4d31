/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file access.h
 * @brief Who may do what in a space, and why; and deciding about it: spaces with administrators,
 * rights of devices, removal, and tickets with an end.
 *
 * In a space of version 1 all members have all rights, and nobody can be removed before
 * meshsync_space_upgrade(). In a space of version 2 administrators decide. They have levels: the
 * recovery key 0, the founder 1, others 2 to MESHSYNC_LEVEL_MAX. They decide about everybody below
 * their own level, never about equals.
 *
 * Threads: any function here may be called from any thread.
 */
#ifndef MESHSYNC_ACCESS_H
#define MESHSYNC_ACCESS_H

#include <meshsync/read.h>

MESHSYNC_BEGIN_DECLS

/** What a device may do. Rights are a sum of these; skip values that you do not know. */
typedef enum meshsync_action {
    MESHSYNC_ACTION_READ = 1,   /**< Get the data of the space. */
    MESHSYNC_ACTION_WRITE = 2,  /**< Create collections and write values. */
    MESHSYNC_ACTION_DELETE = 4, /**< Delete values. */
    MESHSYNC_ACTION_TAG = 8,    /**< Make, move and delete tags and aliases. */
    MESHSYNC_ACTION_INVITE = 16 /**< Make tickets, with which other devices join. */
} meshsync_action;

/** Why a device may do something, or not. */
typedef enum meshsync_access_reason {
    MESHSYNC_ACCESS_STRANGER = 0,  /**< It did not join. */
    MESHSYNC_ACCESS_UNINVITED = 1, /**< It joined with a ticket that this node does not know yet. */
    MESHSYNC_ACCESS_LATE = 2,      /**< The ticket had expired when it joined. */
    MESHSYNC_ACCESS_UNPROVEN = 3,  /**< Its proof of the ticket is wrong. */
    MESHSYNC_ACCESS_INVITED = 4,   /**< It joined with a valid ticket. */
    MESHSYNC_ACCESS_FOUNDER = 5,   /**< It created the space. */
    /* Only in spaces of version 2: */
    MESHSYNC_ACCESS_RECOVERY = 6, /**< It is the recovery key. */
    MESHSYNC_ACCESS_DECIDED = 7,  /**< An administrator decided what it may do. */
    MESHSYNC_ACCESS_REMOVED = 8,  /**< An administrator removed it. */
    MESHSYNC_ACCESS_LET_IN = 9,   /**< A member let it in by a ticket for a number of devices. */
    MESHSYNC_ACCESS_CLOSED = 10   /**< Its ticket has not admitted it; `words` says why. */
} meshsync_access_reason;

/** Bytes of the words in a meshsync_access, with their final zero. */
#define MESHSYNC_ACCESS_WORDS_BYTES 512

/** A device of a space, what it may do there, and why. Set size first. */
typedef struct meshsync_access {
    size_t size;                             /**< sizeof, set by the caller. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES];  /**< Id of its node. */
    uint8_t inviter[MESHSYNC_NODE_ID_BYTES]; /**< Device that made its ticket; zeros: none, or not
                                                  known here. */
    uint64_t rights;                         /**< Sum of values of enum meshsync_action. */
    uint64_t joined_ms;                      /**< When it created the space or joined, in Unix
                                                  milliseconds by its own clock; 0: not known. */
    uint64_t invited_ms;                     /**< When its ticket was made, by the inviter's clock;
                                                  0: not known. */
    int32_t reason;                          /**< enum meshsync_access_reason. */
    int32_t allowed;                         /**< 1: it may do what was asked; in a list: anything
                                                  at all. */
    char words[MESHSYNC_ACCESS_WORDS_BYTES]; /**< The same in one English sentence, without times,
                                                  zero-terminated. */
    uint8_t author[MESHSYNC_NODE_ID_BYTES];  /**< Who decided so; zeros: nobody had to. */
    uint64_t decided_ms;                     /**< When, by the author's clock; 0: nobody had to. */
    uint64_t level;                          /**< Of an administrator; 0: it is none,
                                                  or the recovery key. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];  /**< That the device gave itself, zero-terminated; "":
                                                  none. */
    uint8_t reserved[7];                     /**< 0. */
    uint8_t ticket[MESHSYNC_NODE_ID_BYTES];  /**< Id of the invitation with which it joined; zeros:
                                                  none, or the space has version 1. Since 0.3. */
    uint64_t withdrawn;                      /**< 1: it is a member only through an unlimited ticket
                                                  that was withdrawn before its maker had seen the
                                                  guest. Revoke it or grant it a role. Since 0.3. */
} meshsync_access;

/**
 * Get the devices of a space, one after the other: first the founder, then all others by their ids.
 * Begin with an @p access whose device is all zeros. Each call replaces it by the next device.
 * Returns MESHSYNC_E_END after the last device.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END
 * @threads Any. Blocks on reading the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_next(meshsync_space *space,
                                                                     meshsync_access *access,
                                                                     meshsync_error *error);

/** What meshsync_access_explain() is asked. Set size first. */
typedef struct meshsync_access_question {
    size_t size;               /**< sizeof, set by the caller. */
    const uint8_t *device;     /**< Id of a node, MESHSYNC_NODE_ID_BYTES. */
    const char *collection;    /**< NULL: the whole space. The collection need not exist. */
    const meshsync_path *path; /**< NULL: the whole collection. */
    uint64_t action;           /**< One value of enum meshsync_action. */
} meshsync_access_question;

/**
 * Say whether a device may do something in a space, and why. All nodes with the same data give the
 * same answer.
 *
 * @param[in]  question  Read during the call only.
 * @param[out] access    The answer: `allowed` and `words`, and how the device came in.
 *
 * @retval MESHSYNC_OK         Also when the answer is no.
 * @retval MESHSYNC_E_INVALID  The question has no device, not one action, or a wrong name or path.
 * @threads Any. Blocks on reading the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_access_explain(meshsync_space *space, const meshsync_access_question *question,
                        meshsync_access *access, meshsync_error *error);

/**
 * Give this device a name in a space. Lists, history and refusals show it at all nodes. Each device
 * names itself, so a name proves nothing, and no function takes one in place of an id.
 *
 * @param[in] name  At most MESHSYNC_NAME_BYTES_MAX bytes of UTF-8 without control characters; "":
 *                  none.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The name is not of this form.
 * @retval MESHSYNC_E_REFUSED  This device was removed.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_set_name(meshsync_space *space,
                                                                         const char *name,
                                                                         meshsync_error *error);

/* ---- Spaces with administrators ---- */

/** Lowest level of an administrator. */
#define MESHSYNC_LEVEL_MAX 15

/** Bytes of the text of a recovery key, with its final zero. */
#define MESHSYNC_RECOVERY_KEY_BYTES 75

/** How to make a space. Set size first. */
typedef struct meshsync_space_plan {
    size_t size;          /**< sizeof, set by the caller. */
    uint64_t version;     /**< 0: the usual space, of version 2. 1: one without administrators,
                               which nodes of release 0.1 can join. 2: a strict one of version
                               2, in which only administrators change policies and erase. */
    uint64_t compactable; /**< 1: a strict space can be compacted, as all others can. Nodes then
                               believe members that may delete about forgotten changes
                               (docs/guides/compaction.md). 0: it keeps all history, for good. */
} meshsync_space_plan;

/**
 * Create a space as meshsync_space_create() does, and choose its version. A space of version 2 gets
 * a recovery key, which stands above the founder: with it meshsync_access_recover() gives the space
 * another founder when this device is lost or stolen. The key is nowhere else: write it down, and
 * keep it off the devices. Whoever has it rules the space.
 *
 * @param[in]  plan   Read during the call only; NULL: the usual space.
 * @param[out] key    Text of the recovery key, zero-terminated; "" in version 1. The caller gives
 *                    MESHSYNC_RECOVERY_KEY_BYTES bytes and wipes them. NULL: a space without one.
 * @param[out] space  Owned by the node.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The name or the version is out of range.
 * @retval MESHSYNC_E_EXISTS   Another space of this node has the name.
 * @retval MESHSYNC_E_CLOCK    As for meshsync_txn_commit().
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_create_with(meshsync_node *node, const char *name, const meshsync_space_plan *plan,
                           char *key, meshsync_space **space, meshsync_error *error);

/** When a space is upgraded. */
typedef enum meshsync_upgrade {
    MESHSYNC_UPGRADE_IF_READY = 0, /**< Not while a member in a session with this node is too old;
                                        see meshsync_peer_info.space_version. */
    MESHSYNC_UPGRADE_ANYWAY = 1    /**< In any case. */
} meshsync_upgrade;

/**
 * Raise a space of version 1 to version 2, at every node and for good. The founder does that, and
 * is its administrator from then on. All data, members, rights and tickets stay. The space gets no
 * recovery key. A node whose library is too old gets no more data until it is updated; what it
 * writes still comes in.
 *
 * Let the members sync once before the first device is removed; docs/guides/access.md says why.
 *
 * @retval MESHSYNC_OK         Also when the space has version 2 already.
 * @retval MESHSYNC_E_REFUSED  This device is not the founder.
 * @retval MESHSYNC_E_STATE    A member is too old, and @p error names it; or the space was left.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_upgrade(meshsync_space *space,
                                                                       meshsync_upgrade when,
                                                                       meshsync_error *error);

/* ---- Decisions about devices ---- */

/** Usual sums of rights. */
typedef enum meshsync_role {
    MESHSYNC_ROLE_READER = 1, /**< Get the data. */
    MESHSYNC_ROLE_WRITER = 7, /**< Read, write and delete. */
    MESHSYNC_ROLE_MEMBER = 31 /**< All rights: also to tag and to invite. */
} meshsync_role;

/** What a device may do from now on. Set size first. */
typedef struct meshsync_grant {
    size_t size;           /**< sizeof, set by the caller. */
    const uint8_t *device; /**< Id of a node, MESHSYNC_NODE_ID_BYTES. It need not have joined. */
    uint64_t rights;       /**< A value of enum meshsync_role, or another sum of rights that has
                                MESHSYNC_ACTION_READ. */
    uint64_t level; /**< Makes it an administrator: 2 to MESHSYNC_LEVEL_MAX; 0: it is none. */
} meshsync_grant;

/**
 * Decide what a device may do from now on, in the place of all earlier decisions about it. What it
 * wrote before stays. A device that had been removed comes back, and what it wrote meanwhile counts
 * again. If two decisions about a device cross, the stricter one holds until somebody decides
 * again.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A member of @p grant is out of range.
 * @retval MESHSYNC_E_REFUSED  This node may not decide that, or the space has version 1; @p error
 *                             says why.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_grant(meshsync_space *space,
                                                                      const meshsync_grant *grant,
                                                                      meshsync_error *error);

/** Who goes. */
typedef enum meshsync_revoke {
    MESHSYNC_REVOKE_DEVICE = 0, /**< The device alone. Those that it let in stay, with their
                                     rights. */
    MESHSYNC_REVOKE_INVITED = 1 /**< Also the members that joined with its tickets or are members
                                     only through its admissions and grants, and theirs in turn. */
} meshsync_revoke;

/**
 * Remove a device. What it wrote until then stays, as far as this node has it. What it writes
 * afterwards counts nowhere. It gets no new data from nodes that know the decision, and keeps what
 * it has.
 *
 * The tickets that the device made close, but its owner can join again with any other open ticket.
 * Afterwards, list those with meshsync_invite_next() (`open` is 1) and close them with
 * meshsync_invite_withdraw(). meshsync_access.ticket is the one that the device certainly knows.
 * The same applies after meshsync_access_replace() and meshsync_access_recover().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The device is no member.
 * @retval MESHSYNC_E_REFUSED    As for meshsync_access_grant().
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_revoke(meshsync_space *space,
                                                                       const uint8_t *device,
                                                                       meshsync_revoke what,
                                                                       meshsync_error *error);

/**
 * Get the devices that MESHSYNC_REVOKE_INVITED would remove together with a device, one after the
 * other by their ids. Begin with an @p access whose device is all zeros. Returns MESHSYNC_E_END
 * after the last one. In each result `inviter` made the ticket, and `author` admitted the device.
 *
 * @threads Any. Blocks on reading the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_invited(meshsync_space *space,
                                                                        const uint8_t *device,
                                                                        meshsync_access *access,
                                                                        meshsync_error *error);

/**
 * Give a new device the rights of an old one, and remove the old one, in one change.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The old device is no member.
 * @retval MESHSYNC_E_REFUSED    As for meshsync_access_grant().
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_replace(meshsync_space *space,
                                                                        const uint8_t *old_device,
                                                                        const uint8_t *new_device,
                                                                        meshsync_error *error);

/**
 * Make this node an administrator of level 1 by the recovery key, and remove another device.
 *
 * @param[in] key      The text that meshsync_space_create_with() gave, in any letter case, with or
 *                     without spaces and dashes.
 * @param[in] instead  The device to remove, such as a founder that is lost; NULL: none.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text is no recovery key: a character is wrong or missing.
 * @retval MESHSYNC_E_REFUSED  It is the key of another space.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_recover(meshsync_space *space,
                                                                        const char *key,
                                                                        const uint8_t *instead,
                                                                        meshsync_error *error);

/** A decision that somebody made about a device. Set size first. */
typedef struct meshsync_decision {
    size_t size;                            /**< sizeof, set by the caller. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< Whom it is about. */
    uint8_t author[MESHSYNC_NODE_ID_BYTES]; /**< Who decided. */
    uint64_t place;                         /**< Place in the order of this node's log. */
    uint64_t decided_ms; /**< When, in Unix milliseconds by the author's clock. */
    uint64_t rights;     /**< Sum of rights that it gives; 0: it removes the
                                                 device. */
    uint64_t level;      /**< Of an administrator; 0: it makes none. */
} meshsync_decision;

/**
 * Get all decisions about devices of a space, one after the other: by the ids of the devices, and
 * for each the newest first. Those are among them that were replaced since, or that their author
 * had no right to make. Begin with a @p decision whose other members are all zeros. Returns
 * MESHSYNC_E_END after the last one.
 *
 * @threads Any. Blocks on reading the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_decision_next(meshsync_space *space,
                                                                       meshsync_decision *decision,
                                                                       meshsync_error *error);

/* ---- Invitations ---- */

/** An invitation, which a ticket carries. Set size first. */
typedef struct meshsync_invite {
    size_t size;                             /**< sizeof, set by the caller. */
    uint8_t id[MESHSYNC_NODE_ID_BYTES];      /**< Tells invitations apart. */
    uint8_t inviter[MESHSYNC_NODE_ID_BYTES]; /**< Device that made it. */
    uint64_t made_ms;                        /**< When, in Unix milliseconds by its clock. */
    uint64_t expires_ms;                     /**< Unix milliseconds; 0: never. */
    uint64_t uses;                           /**< Devices that it lets in; 0: any number. */
    uint64_t used;                           /**< Devices that it let in. */
    uint64_t rights;                         /**< What these may do. */
    uint64_t own;                            /**< 1: for devices of the maker's own. */
    uint64_t open;                           /**< 1: it lets devices in. 0: it has ended, was used
                                                  up, or its maker may not invite or could not
                                                  when it made it. */
} meshsync_invite;

/**
 * Create a ticket as meshsync_space_invite() does, and choose its end, how many devices it lets in,
 * and their rights. Nobody becomes an administrator by a ticket. A device that has joined but not
 * yet synced can create tickets; if it turns out to lack the right, they admit nobody.
 *
 * @param[in]  wish  Its members expires_ms, uses, rights (0: MESHSYNC_ROLE_MEMBER) and own count.
 *                   With own the ticket is for another device of this user: unless the other
 *                   members say something else, for one device within ten minutes. Only devices of
 *                   this user open the door to it.
 * @param[out] text  The ticket, zero-terminated; the caller gives MESHSYNC_TICKET_TEXT_BYTES_MAX
 *                   bytes. Keep the text secret.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A member of @p wish is out of range.
 * @retval MESHSYNC_E_REFUSED  This device may not invite, or the space has version 1, where only
 *                             the end can be chosen.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_invite_create(meshsync_space *space,
                                                                       const meshsync_invite *wish,
                                                                       char *text,
                                                                       meshsync_error *error);

/**
 * Get the invitations of a space, one after the other by their ids. Begin with an @p invite whose
 * id is all zeros. Returns MESHSYNC_E_END after the last one.
 *
 * @threads Any. Blocks on reading the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_invite_next(meshsync_space *space,
                                                                     meshsync_invite *invite,
                                                                     meshsync_error *error);

/**
 * Withdraw an invitation. Only the device that made it can do that. The guests that this node has
 * seen stay. A guest of an unlimited ticket that turns up later raises an alarm and is marked in
 * meshsync_access.withdrawn; if this device is an administrator, its node revokes the guest.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is no such invitation.
 * @retval MESHSYNC_E_REFUSED    Another device made it, or the space has version 1.
 * @threads Any. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_invite_withdraw(meshsync_space *space,
                                                                         const uint8_t *id,
                                                                         meshsync_error *error);

MESHSYNC_END_DECLS

#endif
