/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file sim.h
 * @brief A deterministic simulator that runs a whole mesh in one thread, with virtual time and
 *     fault injection.
 *
 * Use the simulator to test this library and programs built on it. Simulated nodes run the same
 * code as real nodes. Only their sockets, disks and clocks are virtual. The same seed and the same
 * calls reproduce a run byte for byte, which meshsync_sim_trace() can confirm. Link with
 * libmeshsync-sim.
 *
 * Threads: only one thread at a time may use a simulation. The function comments abbreviate this
 * rule as "Exclusive". A simulation starts no threads, and no call blocks.
 */
#ifndef MESHSYNC_SIM_H
#define MESHSYNC_SIM_H

#include <meshsync/options.h>
#include <meshsync/read.h>
#include <meshsync/space.h>

MESHSYNC_BEGIN_DECLS

/** Maximum number of nodes in a simulation, including clones. */
#define MESHSYNC_SIM_NODES_MAX 2048
/** Maximum number of spaces in a simulation. */
#define MESHSYNC_SIM_SPACES_MAX 8

/** A simulated mesh. Its nodes share one or more spaces; see meshsync_sim_space_select(). */
typedef struct meshsync_sim meshsync_sim;
/** An open transaction on a simulated node. */
typedef struct meshsync_sim_txn meshsync_sim_txn;

/** The options of a simulation. Initialize the struct with meshsync_sim_options_init(). */
typedef struct meshsync_sim_options {
    size_t size;                 /**< Set by meshsync_sim_options_init(). Do not change it. */
    uint64_t seed;               /**< Seed of all random choices. Default 1. */
    uint64_t nodes_count;        /**< Number of nodes, 1 to MESHSYNC_SIM_NODES_MAX. Default 3. */
    uint64_t latency_us_min;     /**< Minimum one-way latency of a link, in microseconds. Default
                                      100. */
    uint64_t latency_us_max;     /**< Maximum one-way latency of a link, in microseconds. Default
                                      20000. */
    uint64_t commit_us_max;      /**< Maximum duration of a store commit, in microseconds. Default
                                      5000. */
    uint64_t unix_ms;            /**< Initial wall clock time of all nodes, in Unix milliseconds.
                                      Default 1700000000000. */
    uint64_t clock_ahead_ms_max; /**< Like meshsync_options.clock_ahead_ms_max. Default 60000. */
    meshsync_log_fn log;         /**< Log callback, or NULL. The component is "node N". */
    void *log_user;              /**< First argument of log. */
    uint64_t keepalive_ms;       /**< Like meshsync_options.keepalive_ms. Default 2000. */
} meshsync_sim_options;

/**
 * Set all options to their defaults. @p size must be sizeof(meshsync_sim_options).
 *
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API void meshsync_sim_options_init(meshsync_sim_options *options, size_t size);

/**
 * Create a simulation. Its nodes are running, have empty stores, and do not know each other yet.
 *
 * @param[out] sim  Receives the simulation, or NULL on failure. Release it with
 *                  meshsync_sim_free().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  An option is out of range. @p error names the option.
 * @retval MESHSYNC_E_NO_MEMORY
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_new(const meshsync_sim_options *options, meshsync_sim **sim, meshsync_error *error);

/**
 * Free a simulation. The callbacks of unfinished commits are not called. Passing NULL is a harmless
 * no-op.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API void meshsync_sim_free(meshsync_sim *sim);

/* --- time --------------------------------------------------------------------------------- */

/**
 * Run the next event, such as one packet, one timer or one commit.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END       No event is left.
 * @retval MESHSYNC_E_INTERNAL  A node failed because of a bug, and the simulation cannot continue.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_step(meshsync_sim *sim);

/**
 * Advance virtual time by @p ms milliseconds, running all events.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_run_for(meshsync_sim *sim,
                                                                     uint64_t ms);

/** Return the virtual time since the start, in microseconds. @threads Exclusive. @since 0.1 */
MESHSYNC_API uint64_t meshsync_sim_now_us(const meshsync_sim *sim);

/** Get a hash of all events so far. @threads Exclusive. @since 0.1 */
MESHSYNC_API void meshsync_sim_trace(meshsync_sim *sim, uint8_t hash[MESHSYNC_DIGEST_BYTES]);

/** Return a random number below @p bound, derived from the seed. @threads Exclusive. @since 0.1 */
MESHSYNC_API uint64_t meshsync_sim_draw(meshsync_sim *sim, uint64_t bound);

/* --- nodes and spaces ---------------------------------------------------------------------- */

/** An ordered pair of nodes, which identifies one direction of a link. */
typedef struct meshsync_sim_pair {
    uint32_t from; /**< Number of the sending node. */
    uint32_t to;   /**< Number of the receiving node. */
} meshsync_sim_pair;

/**
 * Get an ordinary meshsync_node handle for a simulated node, so that application code can run
 * against it. Writes, reads, scans, queues and statistics work as on a real node, but in virtual
 * time.
 *
 * Virtual time does not advance during a call. A commit returns when it is durable, and anything
 * that takes longer, such as replication, needs meshsync_sim_run_for(). Calls that wait, or that
 * need real peers, disks or threads, fail with MESHSYNC_E_UNSUPPORTED. The error message names the
 * function to use instead. When the simulated process exits (see meshsync_sim_crash()), all handles
 * of the node are closed. Get a new handle after the restart.
 *
 * @param[in]  node  The number of the node. Its first space is named "sim".
 * @param[out] out   Receives the handle, which is the same on every call. The simulation owns the
 *     handle. Closing it with meshsync_node_close() is allowed and does not affect the simulated
 *     node.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The node does not exist.
 * @retval MESHSYNC_E_STATE    The node is down.
 * @retval MESHSYNC_E_NO_MEMORY
 * @threads Exclusive. This also applies to all calls on the returned node.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_node(meshsync_sim *sim, uint32_t node,
                                                                  meshsync_node **out,
                                                                  meshsync_error *error);
/** Return the number of nodes, which are numbered from 0. @threads Exclusive. @since 0.1 */
MESHSYNC_API uint32_t meshsync_sim_nodes_count(const meshsync_sim *sim);

/** Return 1 if a node is running, otherwise 0. @threads Exclusive. @since 0.1 */
MESHSYNC_API int32_t meshsync_sim_node_is_up(const meshsync_sim *sim, uint32_t node);

/** Get a node's id. @threads Exclusive. @since 0.1 */
MESHSYNC_API meshsync_status meshsync_sim_node_id(const meshsync_sim *sim, uint32_t node,
                                                  uint8_t id[MESHSYNC_NODE_ID_BYTES]);

/**
 * Make node pair.from dial node pair.to. The setting survives restarts.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A node does not exist, or both nodes are the same.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_dial(meshsync_sim *sim,
                                                                  meshsync_sim_pair pair);

/**
 * Enable local network discovery on a node, like meshsync_node_lan(). The setting survives
 * restarts. All such nodes are on one network, and a beacon is delivered unless the link is
 * partitioned.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The node does not exist.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_lan(meshsync_sim *sim, uint32_t node);

/**
 * Add a node. It is running, has an empty store, and is unknown to the other nodes.
 *
 * @param[out] node  Receives the number of the new node.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_LIMIT  The simulation already has MESHSYNC_SIM_NODES_MAX nodes.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_node_add(meshsync_sim *sim,
                                                                      uint32_t *node,
                                                                      meshsync_error *error);
/**
 * Remove a node permanently. It stops without notifying its peers and never starts again.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The node does not exist.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_retire(meshsync_sim *sim,
                                                                    uint32_t node);
/**
 * Select the space on which the other functions operate. @p space must be less than
 * MESHSYNC_SIM_SPACES_MAX, and the default is 0. Only meshsync_sim_converged() and
 * meshsync_sim_settle() always check all spaces. To set up a new space, select it, call
 * meshsync_sim_space_create() on one node, and make the other nodes join.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  @p space is out of range.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_space_select(meshsync_sim *sim,
                                                                          uint32_t space);
/** Return 1 if a node is in the selected space, otherwise 0. @threads Exclusive. @since 0.1 */
MESHSYNC_API int32_t meshsync_sim_space_has(const meshsync_sim *sim, uint32_t node);
/**
 * Make a node leave the selected space and delete its copy of the data.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The node is down or not in the space.
 * @threads Exclusive. Commits immediately.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_space_leave(meshsync_sim *sim,
                                                                         uint32_t node,
                                                                         meshsync_error *error);

/**
 * Create the selected space on a node. The space has version 1, so that nodes that emulate earlier
 * releases can join. Use meshsync_space_upgrade() to get version 2.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The space already exists, or the node is down.
 * @threads Exclusive. Commits immediately.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_space_create(meshsync_sim *sim,
                                                                          uint32_t node,
                                                                          meshsync_error *error);

/**
 * Make a node join the selected space with the founder's ticket. A node that has lost its disk must
 * join again.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  The node already has the space.
 * @retval MESHSYNC_E_STATE   The space does not exist, or the node is down.
 * @threads Exclusive. Commits immediately.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_space_join(meshsync_sim *sim,
                                                                        uint32_t node,
                                                                        meshsync_error *error);

/** The definition of a collection in a simulation. */
typedef struct meshsync_sim_collection {
    const char *name; /**< The name, zero-terminated. */
    int32_t type;     /**< enum meshsync_collection_type. */
    int32_t view;     /**< enum meshsync_view, except CUSTOM. */
} meshsync_sim_collection;

/** Create a collection on a node. @threads Exclusive. Commits immediately. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_collection_create(meshsync_sim *sim, uint32_t node,
                               const meshsync_sim_collection *collection, meshsync_error *error);

/**
 * Create a collection with a priority, or change the priority of an existing collection, like
 * meshsync_collection_set_priority().
 *
 * @threads Exclusive. Commits immediately.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_collection_prioritize(
    meshsync_sim *sim, uint32_t node, const meshsync_sim_collection *collection,
    meshsync_priority priority, meshsync_error *error);

/**
 * Set up a mesh in one call. Node 0 creates the space and the collections, and the other nodes
 * join. Each node dials all nodes with lower numbers. Virtual time then advances until all nodes
 * have converged.
 *
 * With more than 65 nodes, each node receives the member records directly and dials one seed. The
 * seeds are the first nodes, one for every 50.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT  The nodes did not converge. @p error names two nodes that differ.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_begin(meshsync_sim *sim, const meshsync_sim_collection *collections,
                   size_t collections_count, meshsync_error *error);

/* --- writing and reading ------------------------------------------------------------------- */

/**
 * Begin a transaction on a node.
 *
 * @param[out] txn  Receives the transaction. End it with meshsync_sim_txn_commit() or
 *                  meshsync_sim_txn_abort().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The node is down or not in the space.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_begin(meshsync_sim *sim,
                                                                       uint32_t node,
                                                                       meshsync_sim_txn **txn);
/**
 * Like meshsync_txn_put(), but most errors are reported by the commit.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_txn_put(meshsync_sim_txn *txn, const char *collection, const meshsync_path *path,
                     const meshsync_value *value, const meshsync_condition *condition);
/** Like meshsync_txn_delete(). @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_txn_delete(meshsync_sim_txn *txn, const char *collection, const meshsync_path *path,
                        const meshsync_condition *condition);
/** Like meshsync_txn_add(). @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_add(meshsync_sim_txn *txn,
                                                                     const char *collection,
                                                                     const meshsync_path *path,
                                                                     int64_t delta);
/** Like meshsync_txn_set_add(). The path is {key, element}. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_set_add(meshsync_sim_txn *txn,
                                                                         const char *collection,
                                                                         const meshsync_path *path);
/** Like meshsync_txn_set_remove(). The path is {key, element}. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_set_remove(
    meshsync_sim_txn *txn, const char *collection, const meshsync_path *path);
/** Like meshsync_txn_touch(). @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_touch(meshsync_sim_txn *txn,
                                                                       const char *collection,
                                                                       const meshsync_path *path);

/** Whether a commit may be grouped into one change with other pending commits. */
typedef enum meshsync_sim_grouping {
    MESHSYNC_SIM_PLAIN = 0,   /**< The commit may share a change with others. */
    MESHSYNC_SIM_EXPLICIT = 1 /**< The commit gets its own change. */
} meshsync_sim_grouping;

/**
 * Receives the result of a commit when the commit is durable on its node or has failed. The status
 * MESHSYNC_E_CANCELLED means that the node crashed first and the outcome is unknown. token is valid
 * only during the call. The callback may call any simulator function except meshsync_sim_free(),
 * meshsync_sim_step() and meshsync_sim_run_for().
 */
typedef void (*meshsync_sim_commit_fn)(void *user, meshsync_status status,
                                       const meshsync_token *token);

/**
 * Submit a transaction to its node's writer. The commit completes as virtual time advances. The
 * transaction ends whether or not this call succeeds.
 *
 * @param[in] callback  Called exactly once if this call returns MESHSYNC_OK. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The node went down after the transaction began.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_txn_commit(meshsync_sim_txn *txn, meshsync_sim_grouping grouping,
                        meshsync_sim_commit_fn callback, void *user);
/** Discard a transaction. NULL is a no-op. @threads Exclusive. @since 0.1 */
MESHSYNC_API void meshsync_sim_txn_abort(meshsync_sim_txn *txn);

/** Submit one put with a string key to a node's writer. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_put(meshsync_sim *sim, uint32_t node,
                                                                 const char *collection,
                                                                 const char *key,
                                                                 const meshsync_value *value);
/** Submit one counter increment to a node's writer. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_incr(meshsync_sim *sim, uint32_t node,
                                                                  const char *collection,
                                                                  const char *key, int64_t delta);

/**
 * Read a path on a node. The entry's pointers are valid until the next call on the simulation.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND
 * @retval MESHSYNC_E_STATE  The node is down or not in the space.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_get(meshsync_sim *sim, uint32_t node,
                                                                 const char *collection,
                                                                 const meshsync_path *path,
                                                                 meshsync_entry *entry);
/**
 * Get a sibling of the entry that was read last. Returns MESHSYNC_E_END if @p index is past the
 * last sibling.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_sibling_at(meshsync_sim *sim,
                                                                        uint32_t index,
                                                                        meshsync_sibling *sibling);
/** Like meshsync_set_contains(). The path is {key, element}. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_contains(meshsync_sim *sim,
                                                                      uint32_t node,
                                                                      const char *collection,
                                                                      const meshsync_path *path);
/** Get a node's digest of the space, even if the node is down. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_digest(meshsync_sim *sim,
                                                                    uint32_t node,
                                                                    meshsync_digest *digest);
/** Like meshsync_space_verify(). @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_verify(meshsync_sim *sim,
                                                                    uint32_t node,
                                                                    meshsync_verify_report *report,
                                                                    meshsync_error *error);

/* --- faults ------------------------------------------------------------------------------- */

/** The properties of one direction of a link. A member that is 0 selects the default. */
typedef struct meshsync_sim_link {
    size_t size;             /**< Set this to the sizeof of the struct. */
    uint64_t latency_us_min; /**< Minimum latency in microseconds. The simulation's options give the
                                  default. */
    uint64_t latency_us_max; /**< Maximum latency in microseconds. The simulation's options give the
                                  default. */
    uint64_t bytes_per_s;    /**< Bandwidth in bytes per second, or 0 for no limit. */
    int32_t cut;             /**< 1 to partition this direction. Sent data is delayed until the
                                  partition heals, as with TCP. */
    int32_t reserved;        /**< Must be 0. */
    uint64_t tail_permille;  /**< Share of packets that get an extra delay (tail latency), in
                                  thousandths. */
    uint64_t tail_us_max;    /**< Maximum extra delay of those packets, in microseconds. */
    uint64_t drop_after_ms; /**< A connection of this age is reset when its next packet arrives, and
                                  loses the data in flight. 0 means never. @since 0.5 */
    uint64_t drop_after_bytes; /**< The same for a connection that has delivered this many bytes in
                                    this direction. 0 means never. @since 0.5 */
} meshsync_sim_link;

/** Set the properties of one direction of a link. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_link_set(meshsync_sim *sim, meshsync_sim_pair pair, const meshsync_sim_link *link);
/** Partition two nodes from each other in both directions. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_cut(meshsync_sim *sim,
                                                                 meshsync_sim_pair pair);
/** Heal the partition between two nodes in both directions. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_heal(meshsync_sim *sim,
                                                                  meshsync_sim_pair pair);
/** Reset the connections between two nodes. Both nodes notice. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_reset(meshsync_sim *sim,
                                                                   meshsync_sim_pair pair);
/**
 * Break the connections between two nodes without either noticing.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_half_open(meshsync_sim *sim,
                                                                       meshsync_sim_pair pair);
/** Corrupt one byte of the next packet in one direction. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_corrupt(meshsync_sim *sim,
                                                                     meshsync_sim_pair pair);

/** How a node crashes. */
typedef enum meshsync_sim_crash_kind {
    MESHSYNC_SIM_KILL = 0,        /**< The process is killed. Its machine resets the connections, so
                                       the peers notice. */
    MESHSYNC_SIM_POWER = 1,       /**< The machine loses power. The peers are not notified. */
    MESHSYNC_SIM_KILL_BEFORE = 2, /**< Like KILL, just before the next commit. Queued commits are
                                       lost too. */
    MESHSYNC_SIM_KILL_AFTER = 3   /**< Like KILL, after the next commit is durable but before its
                                       result is reported. */
} meshsync_sim_crash_kind;

/**
 * Crash a node, either now or at its next commit. Uncommitted data is lost.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_crash(meshsync_sim *sim, uint32_t node,
                                                                   meshsync_sim_crash_kind kind);
/**
 * Schedule a node to be killed at a future store operation. Each put, delete and commit counts as
 * one operation.
 *
 * @param[in] actions  The number of the operation, where 1 is the next. 0 cancels a scheduled
 *                     crash.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE    The node is down.
 * @retval MESHSYNC_E_INVALID  The node does not exist.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_crash_at(meshsync_sim *sim,
                                                                      uint32_t node,
                                                                      uint64_t actions);
/** Start a node that is down. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_restart(meshsync_sim *sim,
                                                                     uint32_t node,
                                                                     meshsync_error *error);

/** A fault to inject into a node's store. */
typedef enum meshsync_sim_store_kind {
    MESHSYNC_SIM_STORE_GOOD = 0, /**< No fault. */
    MESHSYNC_SIM_STORE_FULL = 1, /**< The store is full. */
    MESHSYNC_SIM_STORE_IO = 2    /**< Commits fail and change nothing. */
} meshsync_sim_store_kind;

/** Inject a fault into a node's store, or clear it. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_store_set(meshsync_sim *sim, uint32_t node, meshsync_sim_store_kind kind);

/**
 * Set the maximum duration of a node's commits, in microseconds. 0 restores the value from the
 * simulation's options.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_store_slow(meshsync_sim *sim,
                                                                        uint32_t node,
                                                                        uint64_t commit_us_max);
/**
 * Limit the memory of a node's replica and mesh state machines to their current use plus
 * @p more_bytes.
 *
 * @param[in] more_bytes  The additional bytes allowed, or UINT64_MAX for no limit.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The node does not exist.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_memory_set(meshsync_sim *sim,
                                                                        uint32_t node,
                                                                        uint64_t more_bytes);

/**
 * Set whether a node's links are metered, like meshsync_node_meter(), and optionally start one sync
 * round, like meshsync_node_sync(). The setting survives restarts. meshsync_sim_settle() turns
 * metering off on all nodes.
 *
 * @param[in] round_bytes  The byte limit of the sync round, or 0 for no round.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The node does not exist.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_meter(meshsync_sim *sim, uint32_t node,
                                                                   meshsync_metered metered,
                                                                   uint64_t round_bytes);

/**
 * Let a node sample its activity as a started node does, for meshsync_node_outlook() and
 * MESHSYNC_EVENT_UNUSUAL. While the node is metered, it also starts sync rounds according to the
 * options @p syncs_per_day and @p sync_bytes. The setting survives restarts.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The node does not exist, or an option is out of range.
 * @threads Exclusive.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_sample(meshsync_sim *sim,
                                                                    uint32_t node,
                                                                    uint64_t syncs_per_day,
                                                                    uint64_t sync_bytes);

/** Overrides the protocol that a node offers, to emulate an earlier or later release. */
typedef struct meshsync_sim_protocol {
    size_t size;          /**< Set this to the sizeof of the struct. */
    uint64_t version_min; /**< Lowest protocol version to offer, or 0 for the real one. */
    uint64_t version_max; /**< Highest protocol version to offer, or 0 for the real one. */
    uint64_t features;    /**< Feature bits that the node offers in addition to its real ones. */
    uint64_t unknown;     /**< 1 to send message types and elements that only later releases
                               know. */
    uint64_t lacks;       /**< Feature bits that the node does not offer. Its peers refuse it if
                               one is required, as they do a release before 0.5. */
} meshsync_sim_protocol;

/** Set the protocol that a node offers from its next start. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_protocol_set(meshsync_sim *sim, uint32_t node, const meshsync_sim_protocol *protocol);

/** Whether a node keeps its identity key when it loses its disk. */
typedef enum meshsync_sim_disk_kind {
    MESHSYNC_SIM_KEY_KEPT = 0, /**< The key is kept, so the same device returns without its data. */
    MESHSYNC_SIM_KEY_LOST = 1  /**< The key is lost, so the node becomes a new device. */
} meshsync_sim_disk_kind;

/**
 * Replace the disk of a node with an empty one and restart the node. The node must join its spaces
 * again.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_disk_lose(meshsync_sim *sim,
                                                                       uint32_t node,
                                                                       meshsync_sim_disk_kind kind,
                                                                       meshsync_error *error);
/**
 * Back up the durable data of a node, replacing the node's previous backup.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_backup(meshsync_sim *sim,
                                                                    uint32_t node);
/**
 * Restart a node from its backup. Returns MESHSYNC_E_NOT_FOUND if it has no backup.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_restore(meshsync_sim *sim,
                                                                     uint32_t node,
                                                                     meshsync_error *error);
/**
 * Start a second node on a copy of a node's folder, so that two nodes run with the same identity.
 *
 * @param[out] clone  Receives the number of the new node.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_LIMIT  The simulation already has MESHSYNC_SIM_NODES_MAX nodes.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_clone(meshsync_sim *sim, uint32_t node,
                                                                   uint32_t *clone,
                                                                   meshsync_error *error);

/** Step a node's wall clock by @p ms, which may be negative. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_clock_jump(meshsync_sim *sim,
                                                                        uint32_t node, int64_t ms);
/**
 * Make a node's wall clock run fast by @p ppm parts per million from now on. A negative value makes
 * it run slow.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_clock_drift(meshsync_sim *sim,
                                                                         uint32_t node,
                                                                         int32_t ppm);
/**
 * Return how far a node's wall clock is ahead of true time, in ms.
 *
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API int64_t meshsync_sim_clock_offset(const meshsync_sim *sim, uint32_t node);

/* --- convergence ---------------------------------------------------------------------------- */

/**
 * Check whether all running nodes of each space have the same data.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The nodes have not converged yet. @p error names two nodes that differ.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_converged(meshsync_sim *sim,
                                                                       meshsync_error *error);
/**
 * Clear all faults and run until the mesh converges. This restores all links, stores and clocks,
 * restarts crashed nodes, and advances virtual time until all nodes have the same data.
 *
 * @param[in] ms_max  The timeout, in milliseconds of virtual time.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT  The nodes did not converge. @p error names two nodes that differ.
 * @threads Exclusive.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_settle(meshsync_sim *sim,
                                                                    uint64_t ms_max,
                                                                    meshsync_error *error);

/** Counters of a simulation since its start. */
typedef struct meshsync_sim_stats {
    size_t size;              /**< Set this to the sizeof of the struct. */
    uint64_t events;          /**< Events executed. */
    uint64_t bytes;           /**< Bytes delivered by the network. */
    uint64_t connections;     /**< Connections established. */
    uint64_t cuts;            /**< Link directions that were partitioned. */
    uint64_t resets;          /**< Connections reset, which both nodes noticed. */
    uint64_t half_opens;      /**< Connections broken without either node noticing. */
    uint64_t corruptions;     /**< Bytes corrupted. */
    uint64_t crashes;         /**< Node crashes. */
    uint64_t crashes_before;  /**< Crashes just before a commit. */
    uint64_t crashes_after;   /**< Crashes just after a commit. */
    uint64_t powers;          /**< Power failures. */
    uint64_t restarts;        /**< Node restarts. */
    uint64_t store_full;      /**< Batches that found the store full. */
    uint64_t store_io;        /**< Batches whose commit failed. */
    uint64_t disks_lost;      /**< Nodes that restarted on an empty disk. */
    uint64_t restores;        /**< Nodes that restarted from a backup. */
    uint64_t clones;          /**< Clones started. */
    uint64_t clock_jumps;     /**< Wall clock steps. */
    uint64_t commits;         /**< Batches committed. */
    uint64_t commits_refused; /**< Commits that returned an error. */
    uint64_t commits_unknown; /**< Commits whose outcome is unknown. */
    uint64_t changes_in;      /**< Changes accepted from peers. */
    uint64_t duplicates;      /**< Received changes that the node already had. */
    uint64_t pending;         /**< Changes received before their dependencies. */
    uint64_t rejected;        /**< Received changes that were rejected. */
    uint64_t missing;         /**< Missing dependencies that nodes requested. */
    uint64_t held;            /**< Largest sampled number of future-dated changes held back by one
                                   node. meshsync_sim_get_stats() takes the samples. */
    uint64_t alarms;          /**< Alarms that nodes raised. */
    uint64_t conflicts;       /**< Always 0, because the simulator does not count conflicts. */
    uint64_t crashes_at;      /**< Crashes in the middle of a store transaction or a start. */
    uint64_t memory_out;      /**< Times that a state machine ran out of memory and restarted. */
    uint64_t reordered;       /**< Packets that were overtaken by later packets of other
                                   connections. */
    uint64_t tails;           /**< Packets that got an extra delay. */
    uint64_t drifts;          /**< Wall clocks that began to drift. */
    uint64_t slow_commits;    /**< Batches committed by a slow store. */
    uint64_t nodes_added;     /**< Nodes added after the start. */
    uint64_t nodes_retired;   /**< Nodes removed permanently. */
    uint64_t spaces_left;     /**< Times that a node left a space. */
    uint64_t strangers;       /**< Starts of nodes with a protocol set by
                                   meshsync_sim_protocol_set(). */
} meshsync_sim_stats;

/** Get the counters of a simulation. @threads Exclusive. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_get_stats(meshsync_sim *sim,
                                                                       meshsync_sim_stats *stats);

MESHSYNC_END_DECLS

#endif
