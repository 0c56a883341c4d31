/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file sync.h
 * @brief Networking and replication: listening, dialling, discovery, peer status, and waiting for
 *     versions.
 *
 * Threads: the functions in this header may be called from any thread unless stated otherwise.
 */
#ifndef MESHSYNC_SYNC_H
#define MESHSYNC_SYNC_H

#include <meshsync/options.h>

MESHSYNC_BEGIN_DECLS

/**
 * Size of a buffer for an address ("host:port", "[v6]:port" or "unix:/path"), including the
 * terminating zero.
 */
#define MESHSYNC_ADDRESS_BYTES_MAX 300

/**
 * Add this to a timeout of less than 2^32 ms to limit only the time without progress. For example,
 * a wait for `MESHSYNC_WHILE_MOVING + 30000` ends when no transfer with its peers has moved for 30
 * seconds (see meshsync_space_transfer_idle()). It applies to the waits in this header and their
 * forms in queue.h, commits, meshsync_node_sync() and meshsync_space_relay_wait(). Since 0.5.
 */
#define MESHSYNC_WHILE_MOVING UINT64_C(4611686018427387904)

/**
 * Listen for peers on an address. The node must be started. If the port is 0, the system chooses
 * one. In that case a node that listened in its previous run first tries its previous port, so that
 * its peers can find it again.
 *
 * @param[out] bound  A buffer of MESHSYNC_ADDRESS_BYTES_MAX bytes that receives the address with
 *                    its actual port. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID   The address is malformed, or its host name cannot be resolved.
 * @retval MESHSYNC_E_STATE     The node is not started.
 * @retval MESHSYNC_E_RESOURCE  A system call failed. @p error gives the reason.
 * @threads Any. Blocks while a host name is resolved, but not for a numeric address.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_listen(meshsync_node *node,
                                                                     const char *address,
                                                                     char *bound,
                                                                     meshsync_error *error);

/** The default IPv4 multicast group for discovery on the local network. */
#define MESHSYNC_LAN_GROUP "239.255.77.83:17483"
/** The default IPv6 multicast group for discovery. It is link-local and not registered. */
#define MESHSYNC_LAN_GROUP_V6 "[ff12::8000:4d53]:17483"

/**
 * Enable discovery on the local network until the node is closed. Discovery is off by default. The
 * node must be started.
 *
 * The node multicasts beacons that advertise where it listens. Only nodes that share a space with
 * it can read a beacon. Other observers see random bytes and a rounded count of its spaces. While
 * the node has few peers, it dials the nodes that it discovers.
 *
 * @param[in] group      A multicast group, as "a.b.c.d:port" or "[ff12::x]:port". NULL selects
 *                       MESHSYNC_LAN_GROUP and MESHSYNC_LAN_GROUP_V6, as far as the machine
 *                       supports IPv4 and IPv6.
 * @param[in] interface  The name or address of the only interface to use. NULL selects all
 *                       multicast interfaces except loopback, including those that appear later.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID   @p group is not a multicast group, or @p interface does not exist.
 * @retval MESHSYNC_E_STATE     The node is not started or is closing, or discovery is already
 *                              enabled.
 * @retval MESHSYNC_E_RESOURCE  A system call failed. @p error gives the reason.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_lan(meshsync_node *node,
                                                                  const char *group,
                                                                  const char *interface,
                                                                  meshsync_error *error);

/**
 * Enable port mapping with NAT-PMP or UPnP, so that peers outside the local network can dial this
 * node. Port mapping is off by default and supports only IPv4. The node must be started.
 *
 * The node requests a mapping for each listening socket, including sockets opened later. For each
 * mapping, it raises MESHSYNC_EVENT_MAPPED and advertises the new address to its peers. Open a
 * queue before this call so that no event is missed. The node renews the mappings before they
 * expire, and removes them when it is closed normally.
 *
 * This feature needs libnatpmp or miniupnpc. If meshsync was built with their headers, this call
 * loads them and uses them on a separate thread. An unresponsive router does not delay
 * meshsync_node_close() any more than a peer does. The port mapping thread then exits a few seconds
 * later.
 *
 * @param[in] gateway  The router to use: "a.b.c.d" for NAT-PMP, or "http://host:port/path" for the
 *     URL of a UPnP device description. NULL tries NAT-PMP on the default gateway, and then any
 *     router on the local network that answers UPnP.
 *
 * @retval MESHSYNC_OK             The request has started. Events report whether the router grants
 *     it.
 * @retval MESHSYNC_E_UNSUPPORTED  Neither library was available at build time, or neither is
 *     installed.
 * @retval MESHSYNC_E_INVALID      @p gateway is malformed.
 * @retval MESHSYNC_E_STATE        The node is not started or is closing, or port mapping is already
 *     enabled.
 * @retval MESHSYNC_E_RESOURCE     A system call failed. @p error gives the reason.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_map_ports(meshsync_node *node,
                                                                        const char *gateway,
                                                                        meshsync_error *error);

/**
 * Dial a peer, and redial it whenever the session ends, with exponential backoff and jitter. The
 * node saves the addresses at which it reached peers and dials them again after a restart (see
 * meshsync_options.remember).
 *
 * In a mesh of more than nine nodes, a session that neither side needs is closed after a few
 * seconds. The peer is then listed as idle, and is dialled again when it is needed.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_peer_add(meshsync_node *node,
                                                                  const char *address,
                                                                  meshsync_error *error);

/**
 * Stop dialling an address, and close the session that was established through it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The node is not dialling this address.
 * @threads Any. Does not block. The session is closed shortly after the call.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_peer_remove(meshsync_node *node,
                                                                     const char *address,
                                                                     meshsync_error *error);

/** The state of the connection to a peer. */
typedef enum meshsync_peer_state {
    MESHSYNC_PEER_IDLE = 0,     /**< Not connected. The node will dial again. */
    MESHSYNC_PEER_DIALING = 1,  /**< Connecting. */
    MESHSYNC_PEER_GREETING = 2, /**< Performing the handshake. */
    MESHSYNC_PEER_SYNCING = 3,  /**< Connected and fetching changes. */
    MESHSYNC_PEER_LIVE = 4,     /**< Connected, with nothing left to fetch. If the nodes share no
                                     space, last_error_text says so. */
    MESHSYNC_PEER_REFUSED = 5   /**< Connected, but access is refused in every common space; see
                                     meshsync_peer_refusal_at(). */
} meshsync_peer_state;

/** The status of a peer, as this node sees it. */
typedef struct meshsync_peer_info {
    size_t size;                              /**< Set this to the sizeof of the struct. */
    uint64_t rtt_us;                          /**< Smoothed round-trip time in microseconds, or 0 if
                                                   unknown. */
    uint64_t lag_changes;                     /**< Number of changes on this node that the peer has
                                                   not stored durably. UINT64_MAX if unknown, as for
                                                   an offline peer. */
    uint64_t behind_changes;                  /**< Number of changes that the peer is known to have
                                                   and this node lacks. */
    uint64_t last_heard_ms;                   /**< When the peer was last heard from, in Unix
                                                   milliseconds, or 0 for never. */
    uint64_t bytes_in;                        /**< Bytes received from the peer in this session. */
    uint64_t bytes_out;                       /**< Bytes sent to the peer in this session. */
    uint64_t spaces;                          /**< Number of common spaces. */
    int32_t state;                            /**< enum meshsync_peer_state. */
    int32_t outbound;                         /**< 1 if this node dialled the peer. */
    meshsync_status last_error;               /**< Why the last attempt or session ended, or
                                                   MESHSYNC_E_REFUSED if no space is being
                                                   synced. */
    int32_t has_id;                           /**< 1 if `id` is known. */
    uint8_t id[MESHSYNC_NODE_ID_BYTES];       /**< The node id. */
    char address[MESHSYNC_ADDRESS_BYTES_MAX]; /**< The peer's address, zero-terminated. */
    char last_error_text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /**< The message for last_error. */
    int32_t last_error_reason; /**< The enum meshsync_reason of last_error. */
    uint64_t in_bytes_per_s;   /**< Throughput from the peer in bytes per second, measured during
                                   large transfers, or 0 if unknown. */
    uint64_t out_bytes_per_s;  /**< Throughput to the peer in bytes per second, or 0 if unknown. */
    uint64_t space_version;    /**< The highest space version that both nodes support, or 0 if there
                                   is no session. It is 1 for a peer that was refused because its
                                   release is older than 0.5. */
    uint64_t refusals;         /**< Number of refusals in this session. */
} meshsync_peer_info;

/**
 * Get a peer by its zero-based index. Returns MESHSYNC_E_END if @p index is past the last peer. The
 * list may change between calls.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_peer_at(meshsync_node *node,
                                                                 uint32_t index,
                                                                 meshsync_peer_info *info);

/** The result of comparing the content digests of a space with a peer. */
typedef enum meshsync_agreement {
    MESHSYNC_AGREEMENT_UNKNOWN = 0,  /**< The current version has not been compared. Peers compare
                                          only after 2 seconds without writes. */
    MESHSYNC_AGREEMENT_EQUAL = 1,    /**< Both nodes have the same changes and the same content. */
    MESHSYNC_AGREEMENT_DIFFERENT = 2 /**< At the last comparison, the nodes had the same changes but
                                          different content. */
} meshsync_agreement;

/** The replication status of one space with one connected peer. */
typedef struct meshsync_space_peer {
    size_t size;             /**< Set this to the sizeof of the struct. */
    uint64_t lag_changes;    /**< Number of changes on this node that the peer has not stored
                                  durably, or UINT64_MAX if unknown. */
    uint64_t lag_since_ms;   /**< When the first of those changes was written, in Unix milliseconds.
                                  0 if there is none, or if it was compacted. */
    uint64_t behind_changes; /**< Number of changes that the peer is known to have and this node
                                  lacks. */
    int64_t clock_offset_ms; /**< The peer's clock minus this node's, sampled every 10 seconds. The
                                  error is at most one round trip. */
    int32_t has_clock;       /**< 1 if clock_offset_ms is known. */
    int32_t agreement;       /**< enum meshsync_agreement. */
    int32_t metered;         /**< 1 if either node is metered, so changes wait for a sync round. */
    int32_t reserved;        /**< Always 0. */
    uint8_t id[MESHSYNC_NODE_ID_BYTES]; /**< The peer's node id. */
} meshsync_space_peer;

/**
 * Get a connected peer that syncs a space with this node, by its zero-based index. Each device is
 * listed once. Refused peers are not listed. The list may change between calls.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  @p index is past the last peer, or the node is not started.
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_peer_at(meshsync_space *space,
                                                                       uint32_t index,
                                                                       meshsync_space_peer *peer,
                                                                       meshsync_error *error);

/**
 * Get the time since a transfer with a relay, or with a peer of the space, last made progress. A
 * program that waits in short slices can use it to end as MESHSYNC_WHILE_MOVING does.
 *
 * @param peers  The number of peers that the wait needs, or 0.
 * @param[out] idle_ms  0 if no progress is known, or fewer peers of the space are connected.
 *
 * @threads Any. Does not block.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_transfer_idle(meshsync_space *space,
                                                                             uint32_t peers,
                                                                             uint64_t *idle_ms,
                                                                             meshsync_error *error);

/** The reason why a device is refused the data of a space. Later releases may add reasons. */
typedef enum meshsync_refusal_reason {
    MESHSYNC_REFUSAL_NONE = 0,           /**< The device is admitted. */
    MESHSYNC_REFUSAL_NOT_SYNCED = 1,     /**< The device has joined but has not yet synced with a
                                              member. */
    MESHSYNC_REFUSAL_UNSPECIFIED = 2,    /**< The peer gave no reason. */
    MESHSYNC_REFUSAL_STILL_JOINING = 3,  /**< The refusing node is itself still joining and does not
                                              know the members yet. */
    MESHSYNC_REFUSAL_UNKNOWN_DEVICE = 4, /**< The refusing node has no record of the device's
                                              admission. */
    MESHSYNC_REFUSAL_OUTDATED = 5,       /**< The device's release does not support the space
                                              version. */
    MESHSYNC_REFUSAL_TICKET_UNKNOWN = 6, /**< The refusing node has no record of the device's
                                              ticket. */
    MESHSYNC_REFUSAL_PENDING = 7,        /**< The device has a limited-use ticket and is waiting for
                                              a member to admit it, or waits for a label. */
    MESHSYNC_REFUSAL_TICKET_USED_UP = 8, /**< The device's ticket has no uses left. */
    MESHSYNC_REFUSAL_TICKET_EXPIRED = 9, /**< The device's ticket has expired. */
    MESHSYNC_REFUSAL_TICKET_WITHDRAWN = 10, /**< The device's ticket was withdrawn. */
    MESHSYNC_REFUSAL_INVITER = 11,          /**< The issuer of the device's ticket lacks the invite
                                                 right. */
    MESHSYNC_REFUSAL_REMOVED = 12,          /**< An administrator revoked the device. */
    MESHSYNC_REFUSAL_LEFT = 13              /**< This device has left the space. */
} meshsync_refusal_reason;

/** Which side determined a refusal. */
typedef enum meshsync_refusal_direction {
    MESHSYNC_REFUSED_HERE = 1,   /**< This node, from its own records. */
    MESHSYNC_REFUSED_BY_PEER = 2 /**< A peer. This node cannot verify the reason. */
} meshsync_refusal_direction;

/** A refusal of access to a space. Either a peer or this node is the refused device. */
typedef struct meshsync_refusal {
    size_t size;                                    /**< Set this to the sizeof of the struct. */
    int32_t reason;                                 /**< enum meshsync_refusal_reason. */
    int32_t direction;                              /**< enum meshsync_refusal_direction. */
    uint8_t peer[MESHSYNC_NODE_ID_BYTES];           /**< The peer involved, or zeros if there is
                                                         none. */
    char space[MESHSYNC_NAME_BYTES_MAX + 1];        /**< The local name of the space. */
    uint8_t reserved[7];                            /**< Always 0. */
    char message[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /**< A message that states the cause and the
                                                         remedy. */
} meshsync_refusal;

/**
 * Get a refusal in the session with a peer, by its zero-based index. Each common space has at most
 * two refusals, one in each direction. Both nodes re-evaluate the refusals whenever their control
 * records change.
 *
 * @param[in] peer  The peer's node id, as in meshsync_peer_info.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  @p index is past the last refusal, or there is no session with this peer.
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_peer_refusal_at(meshsync_node *node, const uint8_t peer[MESHSYNC_NODE_ID_BYTES],
                         uint32_t index, meshsync_refusal *refusal);

/**
 * Get the reason why this device is not admitted to a space. If it is admitted, the reason is
 * MESHSYNC_REFUSAL_NONE and the message is empty. The node need not be started, because the last
 * reason that a peer gave is saved across restarts. A wait that times out reports the same message.
 *
 * Commits fail with MESHSYNC_E_REFUSED once the device has verified its own revocation, or has lost
 * the membership that its ticket gave it. In all other cases commits succeed, although the first
 * one logs a warning. Those commits reach other devices once this device is admitted.
 *
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_refusal(meshsync_space *space,
                                                                       meshsync_refusal *refusal,
                                                                       meshsync_error *error);

/**
 * Return the name of a refusal reason as a static string, such as "ticket-expired".
 *
 * @threads Any.
 * @since 0.3
 */
MESHSYNC_API const char *meshsync_refusal_name(int32_t reason);

/** The state of a mesh member according to this node's failure detector (SWIM). */
typedef enum meshsync_member_state {
    MESHSYNC_MEMBER_ALIVE = 1,   /**< The member responds to this node, or to other nodes that
                                      monitor it. */
    MESHSYNC_MEMBER_SUSPECT = 2, /**< The member has stopped responding, but can still refute the
                                      suspicion. */
    MESHSYNC_MEMBER_DEAD = 3,    /**< The member did not refute the suspicion in time. */
    MESHSYNC_MEMBER_LEFT = 4     /**< The member announced that it was shutting down. */
} meshsync_member_state;

/** Size of the buffer for a member's addresses, which are separated by spaces. */
#define MESHSYNC_MEMBER_ADDRESSES_BYTES_MAX 1200

/** The status of a mesh member, as this node sees it. */
typedef struct meshsync_member_info {
    size_t size;          /**< Set this to the sizeof of the struct. */
    uint64_t since_ms;    /**< When this node saw the member enter its state, in Unix
                               milliseconds. */
    uint64_t incarnation; /**< A number that the member increments when it returns or refutes a
                               suspicion, or 0 if unknown. */
    int32_t state;        /**< enum meshsync_member_state. */
    int32_t in_session;   /**< 1 if this node has a session with the member. */
    int32_t self;         /**< 1 if the member is this node. */
    int32_t reserved;     /**< Always 0. */
    uint8_t id[MESHSYNC_NODE_ID_BYTES];                  /**< The node id. */
    char addresses[MESHSYNC_MEMBER_ADDRESSES_BYTES_MAX]; /**< The known addresses, or "". */
    char reason[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];       /**< A message that explains why the member
                                                              is not alive. */
} meshsync_member_info;

/**
 * Get a member of the mesh by its zero-based index. The members are this node and all nodes that
 * share a space with it, whether or not they are connected to it. Members that are dead or have
 * left stay listed for up to two days. The list may change between calls.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  @p index is past the last member, or the node is not started.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_member_at(meshsync_node *node,
                                                                   uint32_t index,
                                                                   meshsync_member_info *info);

/**
 * Set whether this node's links are metered, as on a mobile or satellite network.
 *
 * On metered links, this node and its peers announce new changes instead of sending them. With
 * MESHSYNC_METERED_CRITICAL, they still send critical changes and their causal dependencies (see
 * meshsync_collection_set_priority()). All other changes wait until meshsync_node_sync() is called,
 * or until this function is called with MESHSYNC_METERED_NOT.
 *
 * To save traffic, announcements are batched for 10 seconds, heartbeats are sent once a minute, and
 * new sessions are compressed unless compression is disabled. Peers whose release does not support
 * metering still send new changes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  @p metered is out of range.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_meter(meshsync_node *node,
                                                                    meshsync_metered metered,
                                                                    meshsync_error *error);

/** The result of meshsync_node_sync(). */
typedef struct meshsync_sync_report {
    size_t size;        /**< Set this to the sizeof of the struct. */
    uint64_t in_bytes;  /**< Bytes of changes received, as counted on the wire. */
    uint64_t out_bytes; /**< Bytes of changes sent. */
    uint64_t peers;     /**< Number of peers in the round. */
    int32_t more;       /**< 1 if changes remain for the next round. */
    int32_t reserved;   /**< Always 0. */
} meshsync_sync_report;

/**
 * Run one sync round on a metered node. The node syncs with one peer after another, highest
 * priority first, until both sides have the same changes or @p bytes_max is reached. Received
 * changes are kept, so the next round does not fetch them again.
 *
 * Without a limit on bytes, the call succeeds only if nothing remains to be transferred. With a
 * limit, it also succeeds if the report has `more`.
 *
 * @param[in]  bytes_max   The limit on bytes of changes in each direction, or 0 for no limit. A
 *     large change continues in the next round.
 * @param[in]  timeout_ms  The maximum duration of the round, up to one day.
 * @param[out] report      Receives the result. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE        The node is not started, or it is not metered and therefore syncs
 *     continuously.
 * @retval MESHSYNC_E_BUSY         Another call is running a round. A timed round gives way.
 * @retval MESHSYNC_E_CLOCK        A wrong clock holds back the changes that were exchanged with
 *     each peer. If that affects only some peers, the sync is incomplete. Since 0.5.
 * @retval MESHSYNC_E_REFUSED      The device was revoked, or its ticket is closed, in all its
 *     spaces. Or no peer was reached, and a relay refuses the device or ticket.
 * @retval MESHSYNC_E_TIMEOUT      No peer was reached (MESHSYNC_REASON_NO_PEER), or the sync is
 *     incomplete (MESHSYNC_REASON_SYNC_INCOMPLETE), in which case the report is written too. That
 *     includes a space that has other members, but has reached no peer, relay or storage.
 * @retval MESHSYNC_E_UNREACHABLE  Networking restarted during the round, or a peer's changes could
 *     not be stored because the store or disk is full.
 * @threads Any except the network thread. Blocks for up to timeout_ms.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_sync(meshsync_node *node,
                                                                   uint64_t bytes_max,
                                                                   uint64_t timeout_ms,
                                                                   meshsync_sync_report *report,
                                                                   meshsync_error *error);

/**
 * Get a token for the current version of a space, which covers all data that this node has. The
 * token is valid on every node of the space.
 *
 * If the version ends in more than ten concurrent changes (heads), the node first commits an empty
 * change that depends on them. If it cannot commit, for example because it is read-only or the call
 * comes from a callback, the token is valid on this node only. Other nodes refuse such a token with
 * MESHSYNC_E_NOT_FOUND.
 *
 * @threads Any. Reads the store, and may wait for one commit.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_version(meshsync_space *space,
                                                                       meshsync_token *token,
                                                                       meshsync_error *error);

/**
 * Wait until this node has stored a version durably. If @p k is 1 or more, also wait until each
 * change of the version is stored durably on k peers, and k other nodes keep each of its files that
 * this node has. A peer that declines a file is no copy of it. Such a peer suffices only for a file
 * that this node merely has in its cache.
 *
 * The peers must be asked about files, so a wait may outlast its timeout by up to 250 ms for their
 * answer. In a callback or a simulation it does not, and a later call gets that answer.
 *
 * @param[in] token       The version to wait for. NULL or an empty token selects the current
 *                        version.
 * @param[in] timeout_ms  The timeout in milliseconds, or 0 to check without waiting.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT      The timeout expired. The token stays valid, so the wait can be
 *                                 repeated.
 * @retval MESHSYNC_E_UNREACHABLE  @p k is 1 or more, but the node is not started.
 * @retval MESHSYNC_E_STATE        This node has left the space. It can then only confirm, with a
 *                                 @p k of 0, that it has the version of a given token.
 * @retval MESHSYNC_E_INVALID      The token is malformed.
 * @threads Any except the network thread. With a timeout of 0, any thread, even in a callback.
 *     Blocks for up to timeout_ms.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait(meshsync_space *space,
                                                              const meshsync_token *token,
                                                              uint32_t k, uint64_t timeout_ms,
                                                              meshsync_error *error);

/**
 * Wait until both this node and one specific peer have stored a version durably.
 *
 * Only an acknowledgement from the peer itself counts, so the peer needs a direct session with this
 * node. Its last acknowledgement stays valid after the session ends, until this node is closed.
 * Some other node must also keep the version's files, as in meshsync_wait().
 *
 * @param[in] token       The version to wait for. NULL or an empty token selects the current
 *                        version.
 * @param[in] peer        The peer's node id, as in meshsync_peer_info and meshsync_member_info. It
 *                        may be this node's own id.
 * @param[in] timeout_ms  The timeout in milliseconds, or 0 to check without waiting.
 *
 * @retval MESHSYNC_OK             Both nodes have the version.
 * @retval MESHSYNC_E_TIMEOUT      The timeout expired before both nodes were known to have the
 *                                 version. The token stays valid.
 * @retval MESHSYNC_E_UNREACHABLE  The node is not started.
 * @retval MESHSYNC_E_INVALID      The token is malformed.
 * @threads Any except the network thread. With a timeout of 0, any thread, even in a callback.
 *     Blocks for up to timeout_ms.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait_peer(
    meshsync_space *space, const meshsync_token *token, const uint8_t peer[MESHSYNC_NODE_ID_BYTES],
    uint64_t timeout_ms, meshsync_error *error);

/**
 * Like meshsync_wait(), but without the bytes of files, which may exist only on this node after it.
 *
 * @param[in] peer  NULL, or the one peer to wait for, as in meshsync_wait_peer(). @p k is then 1.
 *
 * @threads As for meshsync_wait().
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_wait_changes(meshsync_space *space, const meshsync_token *token, uint32_t k,
                      const uint8_t *peer, uint64_t timeout_ms, meshsync_error *error);

/**
 * Wait for the acknowledgement of a commit, as its option `ack` does: @p k peers have stored the
 * commit durably, and @p k other nodes keep each file that it references. The files of other
 * commits do not delay it, unless one of its own has been replaced or deleted meanwhile.
 *
 * @param[in] token  The token that the commit returned. NULL or an empty token, as from a commit
 *                   without writes, selects the changes of the current version.
 *
 * @retval MESHSYNC_E_LIMIT  The commit has files, and @p k exceeds MESHSYNC_CONTENT_HOLDERS_MAX.
 * @threads As for meshsync_wait().
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait_commit(meshsync_space *space,
                                                                     const meshsync_token *token,
                                                                     uint32_t k,
                                                                     uint64_t timeout_ms,
                                                                     meshsync_error *error);

/**
 * Wait until this node has a version and @p k peers have confirmed its content. A peer confirms the
 * content by reporting that it has the same changes and the same digest as this node. Only reports
 * that arrive after this node has the version count. The call keeps waiting while any connected
 * peer reports a different digest. Peers compare digests once nothing has been written for 2
 * seconds. Files count as in meshsync_wait().
 *
 * A node that joins a compacted space has to trust one member's account of which changes were
 * compacted. Waiting with k = 2 makes a second member confirm the result.
 *
 * @param[in] token       The version to wait for. NULL or an empty token selects the current
 *     version.
 * @param[in] timeout_ms  The timeout in milliseconds, or 0 to check without waiting.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT      The timeout expired. If a peer's content differs, @p error names
 *     that peer.
 * @retval MESHSYNC_E_UNREACHABLE  @p k is 1 or more, but the node is not started.
 * @retval MESHSYNC_E_INVALID      The token is malformed.
 * @threads Any except the network thread. With a timeout of 0, any thread, even in a callback.
 *     Blocks for up to timeout_ms.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait_agreed(meshsync_space *space,
                                                                     const meshsync_token *token,
                                                                     uint32_t k,
                                                                     uint64_t timeout_ms,
                                                                     meshsync_error *error);

/**
 * Wait for the initial sync of a joined space. The initial sync is complete when this node has all
 * the changes that one peer had, including the collection definitions. The call returns immediately
 * for a space that this node created, or joined in an earlier run. In an event loop, wait for
 * MESHSYNC_EVENT_SYNCED on a queue instead.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT      The initial sync did not complete in time.
 * @retval MESHSYNC_E_UNREACHABLE  The initial sync is not complete, and the node is not started.
 * @retval MESHSYNC_E_STATE        This node has left the space.
 * @threads Any except the network thread. Blocks for up to timeout_ms.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_wait_synced(meshsync_space *space,
                                                                           uint64_t timeout_ms,
                                                                           meshsync_error *error);

/**
 * Format a token as zero-terminated base64url text. @p out must hold 2 * MESHSYNC_TOKEN_BYTES_MAX
 * bytes.
 *
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API void meshsync_token_format(const meshsync_token *token, char *out);
/**
 * Parse a token from the text that meshsync_token_format() produces.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text is not a token.
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_token_parse(const char *text,
                                                                     meshsync_token *token,
                                                                     meshsync_error *error);

MESHSYNC_END_DECLS

#endif
