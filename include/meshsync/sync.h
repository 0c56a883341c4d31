/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file sync.h
 * @brief Peers, members and versions: listen, dial, see what peers hold, wait for a version.
 *
 * Threads: any function here may be called from any thread.
 */
#ifndef MESHSYNC_SYNC_H
#define MESHSYNC_SYNC_H

#include <meshsync/options.h>

MESHSYNC_BEGIN_DECLS

/** Longest address text, "host:port", "[v6]:port" or "unix:/path", with its final zero. */
#define MESHSYNC_ADDRESS_BYTES_MAX 300

/**
 * Listen on an address. The node must have been started. With port 0 the system chooses a port; if
 * the node listened in its last run, it first tries that port again, so that its peers find it.
 *
 * @param[out] bound  May be NULL. The address with its real port; the caller gives
 *                    MESHSYNC_ADDRESS_BYTES_MAX bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID   The text is not an address, or its host name is unknown.
 * @retval MESHSYNC_E_STATE     Not started.
 * @retval MESHSYNC_E_RESOURCE  The system refused; @p error says why.
 * @threads Any. Blocks while a host name is looked up, but not for numeric addresses.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_listen(meshsync_node *node,
                                                                     const char *address,
                                                                     char *bound,
                                                                     meshsync_error *error);

/** The default multicast group by which nodes of a local network find each other. */
#define MESHSYNC_LAN_GROUP "239.255.77.83:17483"
/** The same for IPv6: an unregistered, link-local group. */
#define MESHSYNC_LAN_GROUP_V6 "[ff12::8000:4d53]:17483"

/**
 * Start to look for nodes of the same spaces on the local network, by multicast, until the node
 * closes. Nodes never do this without this call. The node must have been started. Its beacons tell
 * where it listens. Only nodes that know a common space can read that; others see random bytes and
 * a rounded number of spaces. The node dials the nodes that it finds while it has few peers.
 *
 * @param[in] group      A multicast group, "a.b.c.d:port" or "[ff12::x]:port". NULL: both
 *                       MESHSYNC_LAN_GROUP and MESHSYNC_LAN_GROUP_V6, if the machine has IPv4 and
 *                       IPv6.
 * @param[in] interface  Name or address of the only interface to use. NULL: all interfaces that
 *                       support multicast except loopback, also those that appear later.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID   @p group is not a multicast group, or @p interface does not exist.
 * @retval MESHSYNC_E_STATE     Not started, closing, or done already.
 * @retval MESHSYNC_E_RESOURCE  The system refused; @p error says why.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_lan(meshsync_node *node,
                                                                  const char *group,
                                                                  const char *interface,
                                                                  meshsync_error *error);

/**
 * Start to ask the router for ports that lead to this node's listening sockets, by NAT-PMP or UPnP,
 * so that peers beyond the router can dial the node. IPv4 only. Nodes never do this without this
 * call. The node must have been started; sockets opened later get ports too. For each port the node
 * gives an event (MESHSYNC_EVENT_MAPPED; open a queue before this call to miss none) and tells its
 * peers the new address. It renews each port in time, and returns it to the router at an orderly
 * close.
 *
 * Needs libnatpmp or miniupnpc. This call loads them if the library was built with their headers. A
 * separate thread uses them. When a router does not answer, meshsync_node_close() waits no longer
 * than for peers, and the thread ends some seconds later.
 *
 * @param[in] gateway  NULL: the router of the default route by NAT-PMP, else a router that answers
 *                     on the local network by UPnP. "a.b.c.d": this router, by NAT-PMP.
 *                     "http://host:port/path": the UPnP device described at this address.
 *
 * @retval MESHSYNC_OK             The request has begun; events tell whether the router agrees.
 * @retval MESHSYNC_E_UNSUPPORTED  The library was built without support for both, or this machine
 *                                 has neither.
 * @retval MESHSYNC_E_INVALID      @p gateway has none of these forms.
 * @retval MESHSYNC_E_STATE        Not started, closing, or done already.
 * @retval MESHSYNC_E_RESOURCE     The system refused; @p error says why.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_map_ports(meshsync_node *node,
                                                                        const char *gateway,
                                                                        meshsync_error *error);

/**
 * Dial a peer, and dial it again whenever the session ends, after growing pauses with random
 * jitter. The node's folder keeps the addresses at which peers were reached; the node dials them
 * again after a restart. In a mesh of more than nine nodes, a session that neither side needs ends
 * after some seconds. The peer then shows as idle, and is dialled again when it is needed.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_peer_add(meshsync_node *node,
                                                                  const char *address,
                                                                  meshsync_error *error);

/**
 * Stop dialling an address and end the session made through it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The node does not dial this address.
 * @threads Any. Does not block: the session ends a little later.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_peer_remove(meshsync_node *node,
                                                                     const char *address,
                                                                     meshsync_error *error);

/** State of a peer. */
typedef enum meshsync_peer_state {
    MESHSYNC_PEER_IDLE = 0,     /**< Not connected; the node will dial again. */
    MESHSYNC_PEER_DIALING = 1,  /**< Connecting. */
    MESHSYNC_PEER_GREETING = 2, /**< Handshake. */
    MESHSYNC_PEER_SYNCING = 3,  /**< In session, fetching. */
    MESHSYNC_PEER_LIVE = 4,     /**< In session, nothing left to fetch. If there is no common space,
                                     last_error_text says so. */
    MESHSYNC_PEER_REFUSED = 5   /**< In session, but every common space has a refusal: see
                                     meshsync_peer_refusal_at(). Programs built against a release
                                     before 0.3 get MESHSYNC_PEER_SYNCING instead. */
} meshsync_peer_state;

/** What this node knows of a peer. Set size first. */
typedef struct meshsync_peer_info {
    size_t size;                              /**< sizeof, set by the caller. */
    uint64_t rtt_us;                          /**< Smoothed round-trip time; 0: unknown. */
    uint64_t lag_changes;                     /**< Changes of this node that the peer does not hold
                                                   durably; UINT64_MAX: unknown, as for peers that
                                                   are away. */
    uint64_t behind_changes;                  /**< Known changes that the peer holds and this node
                                                   lacks. */
    uint64_t last_heard_ms;                   /**< Unix ms; 0: never. */
    uint64_t bytes_in;                        /**< Received from the peer in this session. */
    uint64_t bytes_out;                       /**< Sent to the peer in this session. */
    uint64_t spaces;                          /**< Number of common spaces. */
    int32_t state;                            /**< enum meshsync_peer_state. */
    int32_t outbound;                         /**< 1: this node dialled the peer. */
    meshsync_status last_error;               /**< Why the last attempt or session ended, or
                                                   MESHSYNC_E_REFUSED if no space is synced. */
    int32_t has_id;                           /**< 1: id is known. */
    uint8_t id[MESHSYNC_NODE_ID_BYTES];       /**< Its node id. */
    char address[MESHSYNC_ADDRESS_BYTES_MAX]; /**< The peer's address, zero-terminated. */
    char last_error_text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /**< last_error in words. */
    uint8_t reserved[4];                                    /**< 0. */
    uint64_t in_bytes_per_s;  /**< Measured speed of the link from the peer, when it sent much; 0:
                                   unknown. */
    uint64_t out_bytes_per_s; /**< The same for the direction to the peer. */
    uint64_t space_version;   /**< Highest version of spaces that both nodes can share; 0: there is
                                   no session. */
    uint64_t refusals;        /**< Number of refusals in this session. Since 0.3. */
} meshsync_peer_info;

/**
 * Get a peer by its index, from 0. Returns MESHSYNC_E_END after the last peer. The list may change
 * between calls.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_peer_at(meshsync_node *node,
                                                                 uint32_t index,
                                                                 meshsync_peer_info *info);

/** Why a device is not sent the data of a space. Later releases may add reasons. */
typedef enum meshsync_refusal_reason {
    MESHSYNC_REFUSAL_NONE = 0,           /**< The device is admitted. */
    MESHSYNC_REFUSAL_NOT_SYNCED = 1,     /**< It has joined, but not yet synced with a member. */
    MESHSYNC_REFUSAL_UNSPECIFIED = 2,    /**< The peer gave no reason, as releases before 0.3. */
    MESHSYNC_REFUSAL_STILL_JOINING = 3,  /**< The refusing node does not know the members yet. */
    MESHSYNC_REFUSAL_UNKNOWN_DEVICE = 4, /**< The refusing node has no record of its admission. */
    MESHSYNC_REFUSAL_OUTDATED = 5,       /**< Its release does not support the space version. */
    MESHSYNC_REFUSAL_TICKET_UNKNOWN = 6, /**< The refusing node has no record of its ticket. */
    MESHSYNC_REFUSAL_PENDING = 7,        /**< Its limited-use ticket needs a member's decision. */
    MESHSYNC_REFUSAL_TICKET_USED_UP = 8, /**< Its ticket has admitted all the devices it may. */
    MESHSYNC_REFUSAL_TICKET_EXPIRED = 9, /**< Its ticket has expired. */
    MESHSYNC_REFUSAL_TICKET_WITHDRAWN = 10, /**< Its ticket was withdrawn. */
    MESHSYNC_REFUSAL_INVITER = 11,          /**< The maker of its ticket may not invite. */
    MESHSYNC_REFUSAL_REMOVED = 12,          /**< An administrator removed it. */
    MESHSYNC_REFUSAL_LEFT = 13              /**< This device has left the space. */
} meshsync_refusal_reason;

/** Whose judgement a refusal is. */
typedef enum meshsync_refusal_direction {
    MESHSYNC_REFUSED_HERE = 1,   /**< This node's, by its own records. */
    MESHSYNC_REFUSED_BY_PEER = 2 /**< A peer's. This node cannot verify the reason. */
} meshsync_refusal_direction;

/** A refusal of a peer by this node, or of this node. Set size first. */
typedef struct meshsync_refusal {
    size_t size;                                    /**< sizeof, set by the caller. */
    int32_t reason;                                 /**< enum meshsync_refusal_reason. */
    int32_t direction;                              /**< enum meshsync_refusal_direction. */
    uint8_t peer[MESHSYNC_NODE_ID_BYTES];           /**< The peer involved; zeros if none is. */
    char space[MESHSYNC_NAME_BYTES_MAX + 1];        /**< Local name of the space. */
    uint8_t reserved[7];                            /**< 0. */
    char message[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /**< The cause and the remedy. */
} meshsync_refusal;

/**
 * Get a refusal in the session with a peer by its index, from 0. Each common space has up to two,
 * one for each direction. Both nodes reconsider them whenever their records change.
 *
 * @param[in] peer  Its node id, as in meshsync_peer_info.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  The index is after the last refusal, or there is no such session.
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_peer_refusal_at(meshsync_node *node, const uint8_t peer[MESHSYNC_NODE_ID_BYTES],
                         uint32_t index, meshsync_refusal *refusal);

/**
 * Get the reason why this device is not admitted to a space, or MESHSYNC_REFUSAL_NONE and an empty
 * message. The node need not be started: the last reason that a peer gave survives a restart. Waits
 * that time out give the same message.
 *
 * Commits fail with MESHSYNC_E_REFUSED once the device has verified its removal, or has lost the
 * membership that its ticket gave it. In all other cases they succeed, the first one logs a
 * warning, and they reach other devices once this one is admitted.
 *
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_refusal(meshsync_space *space,
                                                                       meshsync_refusal *refusal,
                                                                       meshsync_error *error);

/**
 * Get the static name of a reason, such as "ticket-expired".
 *
 * @threads Any.
 * @since 0.3
 */
MESHSYNC_API const char *meshsync_refusal_name(int32_t reason);

/** State of a member of the mesh, as this node sees it. */
typedef enum meshsync_member_state {
    MESHSYNC_MEMBER_ALIVE = 1,   /**< This node, or others that would report its silence, hear from
                                      the member. */
    MESHSYNC_MEMBER_SUSPECT = 2, /**< The member is silent, but can still prove that it is alive. */
    MESHSYNC_MEMBER_DEAD = 3,    /**< The member stayed silent. */
    MESHSYNC_MEMBER_LEFT = 4     /**< The member said goodbye. */
} meshsync_member_state;

/** Bytes for all known addresses of one member, separated by spaces. */
#define MESHSYNC_MEMBER_ADDRESSES_BYTES_MAX 1200

/** What this node knows of a member. Set size first. */
typedef struct meshsync_member_info {
    size_t size;          /**< sizeof, set by the caller. */
    uint64_t since_ms;    /**< Unix ms when this node saw the member enter this state. */
    uint64_t incarnation; /**< The member raises this when it returns, or proves that it is alive;
                               0: unknown. */
    int32_t state;        /**< enum meshsync_member_state. */
    int32_t in_session;   /**< 1: this node has a session with the member. */
    int32_t self;         /**< 1: the member is this node. */
    int32_t reserved;     /**< 0. */
    uint8_t id[MESHSYNC_NODE_ID_BYTES];                  /**< Its node id. */
    char addresses[MESHSYNC_MEMBER_ADDRESSES_BYTES_MAX]; /**< Known addresses; may be empty. */
    char reason[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];       /**< Why the member is not alive, in
                                                              words. */
} meshsync_member_info;

/**
 * Get a member of the mesh by its index, from 0. Members are this node and all nodes that have a
 * common space with it, whether or not they have a session. Dead members and those that left stay
 * listed for up to two days. The list may change between calls.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  The index is after the last member, or the node was not started.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_member_at(meshsync_node *node,
                                                                   uint32_t index,
                                                                   meshsync_member_info *info);

/**
 * Say whether this node's links cost money, as on a mobile network or a satellite.
 *
 * While they do, peers and this node send each other only notes that changes exist. With
 * MESHSYNC_METERED_CRITICAL they also send critical changes, with all causes of these
 * (meshsync_collection_set_priority()). Notes are gathered for 10 s, and signs of life are sent
 * once a minute. All other changes wait for meshsync_node_sync(), or for a call of this function
 * with MESHSYNC_METERED_NOT. New sessions are compressed unless compression is off. Peers with a
 * version older than this function still send new changes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  Not a value of the enum.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_meter(meshsync_node *node,
                                                                    meshsync_metered metered,
                                                                    meshsync_error *error);

/** Result of meshsync_node_sync(). Set size first. */
typedef struct meshsync_sync_report {
    size_t size;        /**< sizeof, set by the caller. */
    uint64_t in_bytes;  /**< Received bytes of changes, as on the wire. */
    uint64_t out_bytes; /**< Sent bytes of changes. */
    uint64_t peers;     /**< Number of peers. */
    int32_t more;       /**< 1: some changes are left; the next round continues with them. */
    int32_t reserved;   /**< 0. */
} meshsync_sync_report;

/**
 * Sync a metered node once: with one peer after the other, most valuable changes first, until both
 * have the same changes or @p bytes_max is reached. Received changes stay, and the next round does
 * not fetch them again.
 *
 * @param[in]  bytes_max   Most bytes of changes to receive, and most to send. The change that
 *                         reaches the limit is still completed. 0: no limit.
 * @param[in]  timeout_ms  Longest duration. When it ends, the result is MESHSYNC_OK if there was a
 *                         peer.
 * @param[out] report      May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE        The node is not started, or not metered: then it syncs by itself.
 * @retval MESHSYNC_E_BUSY         Another call syncs the node now.
 * @retval MESHSYNC_E_TIMEOUT      There was no peer that supports this (protocol feature bit 8).
 * @retval MESHSYNC_E_UNREACHABLE  The network restarted meanwhile, as when the store is full.
 * @threads Any but the network thread. Blocks up to timeout_ms.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_sync(meshsync_node *node,
                                                                   uint64_t bytes_max,
                                                                   uint64_t timeout_ms,
                                                                   meshsync_sync_report *report,
                                                                   meshsync_error *error);

/**
 * Get the current version: a token for everything that this node holds of the space. The token is
 * valid at every node of the space. Returns MESHSYNC_E_LIMIT when the space has more than ten
 * concurrent heads, because one token cannot name them.
 *
 * @threads Any. Reads the store.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_version(meshsync_space *space,
                                                                       meshsync_token *token,
                                                                       meshsync_error *error);

/**
 * Wait until this node holds a version durably. With k of 1 or more, also wait until k peers hold
 * each change of the version durably.
 *
 * @param[in] token       NULL or empty: the current version.
 * @param[in] timeout_ms  0: answer at once.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT      The time is up; the token stays valid.
 * @retval MESHSYNC_E_UNREACHABLE  k is 1 or more, and the node is not started.
 * @retval MESHSYNC_E_INVALID      Not a token of this space.
 * @threads Any but the network thread; with timeout_ms 0 any, also in callbacks. Blocks up to
 * timeout_ms.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait(meshsync_space *space,
                                                              const meshsync_token *token,
                                                              uint32_t k, uint64_t timeout_ms,
                                                              meshsync_error *error);

/**
 * Wait until this node and one particular peer hold a version durably. With timeout_ms 0 this
 * answers at once whether they do.
 *
 * Only the peer's own word counts, which it gives in a session with this node. Its last
 * word stays valid after the session, until this node closes.
 *
 * @param[in] token       NULL or empty: the current version.
 * @param[in] peer        Its node id, as in meshsync_peer_info and meshsync_member_info. This
 *                        node's own id is allowed.
 * @param[in] timeout_ms  0: answer at once.
 *
 * @retval MESHSYNC_OK             Both hold it.
 * @retval MESHSYNC_E_TIMEOUT      Not in time, or not as far as this node knows; the token stays
 *                                 valid.
 * @retval MESHSYNC_E_UNREACHABLE  The node is not started.
 * @retval MESHSYNC_E_INVALID      Not a token of this space.
 * @threads Any but the network thread; with timeout_ms 0 any, also in callbacks. Blocks up to
 * timeout_ms.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait_peer(
    meshsync_space *space, const meshsync_token *token, const uint8_t peer[MESHSYNC_NODE_ID_BYTES],
    uint64_t timeout_ms, meshsync_error *error);

/**
 * Wait until this node holds a version, and k peers vouch for its content: since then each has
 * shown the same digest for the same changes, and no peer in session shows another. Peers compare
 * when nothing was written for 2 seconds. A node that joined a compacted space has taken one
 * member's word for what was forgotten; with k = 2 a second one confirms it.
 *
 * @param[in] token       NULL or empty: the current version.
 * @param[in] timeout_ms  0: answer at once.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT      The time is up. The message names a peer whose content differs.
 * @retval MESHSYNC_E_UNREACHABLE  k is 1 or more, and the node is not started.
 * @retval MESHSYNC_E_INVALID      Not a token of this space.
 * @threads Any but the network thread; with timeout_ms 0 any, also in callbacks. Blocks up to
 * timeout_ms.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait_agreed(meshsync_space *space,
                                                                     const meshsync_token *token,
                                                                     uint32_t k,
                                                                     uint64_t timeout_ms,
                                                                     meshsync_error *error);

/**
 * Wait until a space that was joined has its first data: all that one peer had, with the
 * collections. Returns at once for a space that was created here, or joined in an earlier run. On a
 * loop, MESHSYNC_EVENT_SYNCED of a queue tells the same.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT      No peer gave it in time.
 * @retval MESHSYNC_E_UNREACHABLE  There is no data yet, and the node is not started.
 * @threads Any but the network thread. Blocks up to timeout_ms.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_wait_synced(meshsync_space *space,
                                                                           uint64_t timeout_ms,
                                                                           meshsync_error *error);

/**
 * Write a token as base64url text. @p out must have room for 2 * MESHSYNC_TOKEN_BYTES_MAX bytes.
 *
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API void meshsync_token_format(const meshsync_token *token, char *out);
/**
 * Read a token from the text that meshsync_token_format() wrote.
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
