/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file sim.h
 * @brief A whole mesh in one thread: virtual time, network, clocks and stores, from one seed.
 *
 * Use a simulation to test this library and programs that use it. The simulated nodes run the same
 * code as real nodes; only sockets, disks and clocks are virtual. The same seed and the same calls
 * give the same run, byte for byte: compare meshsync_sim_trace(). Link with libmeshsync-sim.
 *
 * Threads: only one thread at a time may use a simulation ("the one" below). A simulation starts no
 * threads, and no call blocks.
 */
#ifndef MESHSYNC_SIM_H
#define MESHSYNC_SIM_H

#include <meshsync/options.h>
#include <meshsync/read.h>
#include <meshsync/space.h>

MESHSYNC_BEGIN_DECLS

/** Most nodes of one simulation, clones included. */
#define MESHSYNC_SIM_NODES_MAX 1024
/** Most spaces of one simulation. */
#define MESHSYNC_SIM_SPACES_MAX 8

/** A simulated mesh. Its nodes share one or more spaces (meshsync_sim_space_select()). */
typedef struct meshsync_sim meshsync_sim;
/** A transaction being built for a node of a simulation. */
typedef struct meshsync_sim_txn meshsync_sim_txn;

/** Options of a simulation. Begin with meshsync_sim_options_init(). */
typedef struct meshsync_sim_options {
    size_t size;                 /**< Set by meshsync_sim_options_init(), never by hand. */
    uint64_t seed;               /**< Seed of all random choices. Default 1. */
    uint64_t nodes_count;        /**< Number of nodes, 1 to MESHSYNC_SIM_NODES_MAX. Default 3. */
    uint64_t latency_us_min;     /**< Shortest latency of a link, one way. Default 100. */
    uint64_t latency_us_max;     /**< Longest latency of a link, one way. Default 20000. */
    uint64_t commit_us_max;      /**< Longest time of a store's commit. Default 5000. */
    uint64_t unix_ms;            /**< Wall clock of all nodes at the start. */
    uint64_t clock_ahead_ms_max; /**< Like meshsync_options.clock_ahead_ms_max. Default 60000. */
    meshsync_log_fn log;         /**< Receives log messages; component is "node N". May be NULL. */
    void *log_user;              /**< First argument of log. */
    uint64_t keepalive_ms;       /**< Like meshsync_options.keepalive_ms. Default 2000. */
} meshsync_sim_options;

/** Fill in the defaults; size is sizeof(meshsync_sim_options). @threads Any. @since 0.1 */
MESHSYNC_API void meshsync_sim_options_init(meshsync_sim_options *options, size_t size);

/**
 * Create a simulation. Its nodes run, have empty stores, and do not know each other.
 *
 * @param[out] sim  Release with meshsync_sim_free(); NULL on failure.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    An option is out of range; @p error names it.
 * @retval MESHSYNC_E_NO_MEMORY
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_new(const meshsync_sim_options *options, meshsync_sim **sim, meshsync_error *error);

/**
 * Release a simulation. NULL is allowed. The callbacks of unfinished commits are not called.
 *
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API void meshsync_sim_free(meshsync_sim *sim);

/* --- time --------------------------------------------------------------------------------- */

/**
 * Run the next event: one packet, one timer or one commit.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END       No event is left.
 * @retval MESHSYNC_E_INTERNAL  A node has a bug and failed; the simulation cannot continue.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_step(meshsync_sim *sim);

/** Run all events of the next ms milliseconds of virtual time. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_run_for(meshsync_sim *sim,
                                                                     uint64_t ms);

/** Virtual microseconds since the simulation began. @threads The one. @since 0.1 */
MESHSYNC_API uint64_t meshsync_sim_now_us(const meshsync_sim *sim);

/** Get a hash of all events so far. @threads The one. @since 0.1 */
MESHSYNC_API void meshsync_sim_trace(meshsync_sim *sim, uint8_t hash[MESHSYNC_DIGEST_BYTES]);

/** Draw a number below bound, for random choices of a test. @threads The one. @since 0.1 */
MESHSYNC_API uint64_t meshsync_sim_draw(meshsync_sim *sim, uint64_t bound);

/* --- nodes and the space ------------------------------------------------------------------- */

/** An ordered pair of nodes: the direction from one to the other. */
typedef struct meshsync_sim_pair {
    uint32_t from; /**< Number of a node. */
    uint32_t to;   /**< Number of another node. */
} meshsync_sim_pair;

/**
 * Get a node for the code of an application: put, get, scan, commit, queues and statistics work on
 * it as on any node, in virtual time.
 *
 * Time stands still during a call: a commit returns when it is durable, and what takes longer needs
 * meshsync_sim_run_for(). Calls that wait, and calls for real peers, disks or threads, are
 * MESHSYNC_E_UNSUPPORTED and name what to use. When the simulated process ends
 * (meshsync_sim_crash()), all handles of the node are closed; after the restart get a new one.
 *
 * @param[in]  node  Number of the node. Its first space has the name "sim".
 * @param[out] out   The same node at each call. Owned by the simulation; meshsync_node_close() is
 *                   allowed, and leaves the simulated node as it is.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  There is no such node.
 * @retval MESHSYNC_E_STATE    It is down.
 * @retval MESHSYNC_E_NO_MEMORY
 * @threads The one, also for all calls on the node.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_node(meshsync_sim *sim, uint32_t node,
                                                                  meshsync_node **out,
                                                                  meshsync_error *error);
/** Number of nodes. Nodes are numbered from 0. @threads The one. @since 0.1 */
MESHSYNC_API uint32_t meshsync_sim_nodes_count(const meshsync_sim *sim);

/** 1 if a node is running, else 0. @threads The one. @since 0.1 */
MESHSYNC_API int32_t meshsync_sim_node_is_up(const meshsync_sim *sim, uint32_t node);

/** Get a node's id. @threads The one. @since 0.1 */
MESHSYNC_API meshsync_status meshsync_sim_node_id(const meshsync_sim *sim, uint32_t node,
                                                  uint8_t id[MESHSYNC_NODE_ID_BYTES]);

/**
 * Let a node dial another node from now on, also after restarts.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  No such node.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_dial(meshsync_sim *sim,
                                                                  meshsync_sim_pair pair);

/**
 * Let a node look for others on the local network, like meshsync_node_lan(), also after restarts.
 * All such nodes are on one network. A beacon passes wherever a connection would.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  No such node.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_lan(meshsync_sim *sim, uint32_t node);

/**
 * Add a node. It runs, has an empty store, and no other node knows it.
 *
 * @param[out] node  Its number.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_LIMIT  MESHSYNC_SIM_NODES_MAX are there.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_node_add(meshsync_sim *sim,
                                                                      uint32_t *node,
                                                                      meshsync_error *error);
/**
 * Remove a node for ever. It ends without notice to its peers and never starts again.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  No such node.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_retire(meshsync_sim *sim,
                                                                    uint32_t node);
/**
 * Choose the space that all other functions use: 0 (the default) up to MESHSYNC_SIM_SPACES_MAX - 1.
 * Only meshsync_sim_converged() and meshsync_sim_settle() always check all spaces. A new space
 * begins with meshsync_sim_space_create(); then each node joins it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  Out of range.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_space_select(meshsync_sim *sim,
                                                                          uint32_t space);
/** 1 if a node is in the chosen space, else 0. @threads The one. @since 0.1 */
MESHSYNC_API int32_t meshsync_sim_space_has(const meshsync_sim *sim, uint32_t node);
/**
 * Let a node leave the space and erase its data.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The node is down or not in the space.
 * @threads The one. Commits at once.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_space_leave(meshsync_sim *sim,
                                                                         uint32_t node,
                                                                         meshsync_error *error);

/**
 * Create the space at a node. It has version 1, so that nodes which play earlier versions can take
 * part; meshsync_space_upgrade() raises it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  There is one.
 * @threads The one. Commits at once.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_space_create(meshsync_sim *sim,
                                                                          uint32_t node,
                                                                          meshsync_error *error);

/**
 * Let a node join the space with a ticket from the founder. Needed again after the node lost its
 * disk.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  The node has the space already.
 * @retval MESHSYNC_E_STATE   There is no space, or the node is down.
 * @threads The one. Commits at once.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_space_join(meshsync_sim *sim,
                                                                        uint32_t node,
                                                                        meshsync_error *error);

/** A collection of a simulation. */
typedef struct meshsync_sim_collection {
    const char *name; /**< Zero-terminated. */
    int32_t type;     /**< enum meshsync_collection_type. */
    int32_t view;     /**< enum meshsync_view, except CUSTOM. */
} meshsync_sim_collection;

/** Create a collection at a node. @threads The one. Commits at once. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_collection_create(meshsync_sim *sim, uint32_t node,
                               const meshsync_sim_collection *collection, meshsync_error *error);

/**
 * Create a collection with a priority, or change the priority of an existing one, like
 * meshsync_collection_set_priority().
 *
 * @threads The one. Commits at once.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_collection_prioritize(
    meshsync_sim *sim, uint32_t node, const meshsync_sim_collection *collection,
    meshsync_priority priority, meshsync_error *error);

/**
 * Set up a mesh in one call. Node 0 creates the space and the collections, the other nodes join,
 * each node dials all nodes with lower numbers, and time runs until all nodes hold the same data.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT  The nodes did not converge; @p error says which node lacks what.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_begin(meshsync_sim *sim, const meshsync_sim_collection *collections,
                   size_t collections_count, meshsync_error *error);

/* --- writing and reading ------------------------------------------------------------------- */

/**
 * Begin a transaction at a node.
 *
 * @param[out] txn  End it with meshsync_sim_txn_commit() or meshsync_sim_txn_abort().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The node is down or not in the space.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_begin(meshsync_sim *sim,
                                                                       uint32_t node,
                                                                       meshsync_sim_txn **txn);
/** Like meshsync_txn_put(), but errors appear at the commit. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_txn_put(meshsync_sim_txn *txn, const char *collection, const meshsync_path *path,
                     const meshsync_value *value, const meshsync_condition *condition);
/** Like meshsync_txn_delete(). @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_txn_delete(meshsync_sim_txn *txn, const char *collection, const meshsync_path *path,
                        const meshsync_condition *condition);
/** Like meshsync_txn_add(). @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_add(meshsync_sim_txn *txn,
                                                                     const char *collection,
                                                                     const meshsync_path *path,
                                                                     int64_t delta);
/** Like meshsync_txn_set_add(); the path is key, element. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_set_add(meshsync_sim_txn *txn,
                                                                         const char *collection,
                                                                         const meshsync_path *path);
/** Like meshsync_txn_set_remove(); the path is key, element. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_set_remove(
    meshsync_sim_txn *txn, const char *collection, const meshsync_path *path);
/** Like meshsync_txn_touch(). @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_txn_touch(meshsync_sim_txn *txn,
                                                                       const char *collection,
                                                                       const meshsync_path *path);

/** Whether a commit may share a change with other waiting commits. */
typedef enum meshsync_sim_grouping {
    MESHSYNC_SIM_PLAIN = 0,   /**< The commit may share a change with others. */
    MESHSYNC_SIM_EXPLICIT = 1 /**< The commit gets a change of its own. */
} meshsync_sim_grouping;

/**
 * Receives the result of a commit, once the commit is durable at its node or has failed.
 * MESHSYNC_E_CANCELLED: the node crashed first, and the outcome is unknown. token is valid only
 * during the call. The function may call the simulation, except meshsync_sim_free(),
 * meshsync_sim_step() and meshsync_sim_run_for().
 */
typedef void (*meshsync_sim_commit_fn)(void *user, meshsync_status status,
                                       const meshsync_token *token);

/**
 * Pass a transaction to its node's writer. The result comes when virtual time runs on. The
 * transaction ends, whatever this call returns.
 *
 * @param[in] callback  May be NULL. Called exactly once if this call returns MESHSYNC_OK.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The node went down after the transaction began.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_txn_commit(meshsync_sim_txn *txn, meshsync_sim_grouping grouping,
                        meshsync_sim_commit_fn callback, void *user);
/** Drop a transaction. NULL is allowed. @threads The one. @since 0.1 */
MESHSYNC_API void meshsync_sim_txn_abort(meshsync_sim_txn *txn);

/** Pass one put with a string key to the writer. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_put(meshsync_sim *sim, uint32_t node,
                                                                 const char *collection,
                                                                 const char *key,
                                                                 const meshsync_value *value);
/** Pass one addition to a counter to the writer. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_incr(meshsync_sim *sim, uint32_t node,
                                                                  const char *collection,
                                                                  const char *key, int64_t delta);

/**
 * Read a path at a node. The pointers of the entry are valid until the next call on the simulation.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND
 * @retval MESHSYNC_E_STATE      The node is down or not in the space.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_get(meshsync_sim *sim, uint32_t node,
                                                                 const char *collection,
                                                                 const meshsync_path *path,
                                                                 meshsync_entry *entry);
/**
 * Get a sibling of the last read entry; MESHSYNC_E_END after the last.
 *
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_sibling_at(meshsync_sim *sim,
                                                                        uint32_t index,
                                                                        meshsync_sibling *sibling);
/** Check whether a set has an element. The path is key, element. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_contains(meshsync_sim *sim,
                                                                      uint32_t node,
                                                                      const char *collection,
                                                                      const meshsync_path *path);
/** Get the digest of the space at a node, running or not. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_digest(meshsync_sim *sim,
                                                                    uint32_t node,
                                                                    meshsync_digest *digest);
/** Like meshsync_space_verify(). @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_verify(meshsync_sim *sim,
                                                                    uint32_t node,
                                                                    meshsync_verify_report *report,
                                                                    meshsync_error *error);

/* --- faults ------------------------------------------------------------------------------- */

/** Properties of the direction from one node to another. Set size first; zeros are the defaults. */
typedef struct meshsync_sim_link {
    size_t size;             /**< sizeof, set by the caller. */
    uint64_t latency_us_min; /**< 0: of the options. */
    uint64_t latency_us_max; /**< 0: of the options. */
    uint64_t bytes_per_s;    /**< 0: no limit. */
    int32_t cut;             /**< 1: nothing passes; sent data waits, as with TCP. */
    int32_t reserved;        /**< 0. */
    uint64_t tail_permille;  /**< How many of a thousand packets are much later. */
    uint64_t tail_us_max;    /**< Longest extra delay of these packets. */
} meshsync_sim_link;

/** Set the properties of one direction between two nodes. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_link_set(meshsync_sim *sim, meshsync_sim_pair pair, const meshsync_sim_link *link);
/** Cut both directions between two nodes. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_cut(meshsync_sim *sim,
                                                                 meshsync_sim_pair pair);
/** Open both directions between two nodes again. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_heal(meshsync_sim *sim,
                                                                  meshsync_sim_pair pair);
/** Break the connections between two nodes; both nodes notice. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_reset(meshsync_sim *sim,
                                                                   meshsync_sim_pair pair);
/** Break the connections between two nodes; neither node notices. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_half_open(meshsync_sim *sim,
                                                                       meshsync_sim_pair pair);
/** Change one byte of the next data from one node to the other. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_corrupt(meshsync_sim *sim,
                                                                     meshsync_sim_pair pair);

/** How a node ends. */
typedef enum meshsync_sim_crash_kind {
    MESHSYNC_SIM_KILL = 0,        /**< The process ends; its machine resets the connections. The
                                       peers notice. */
    MESHSYNC_SIM_POWER = 1,       /**< The machine loses power; the peers do not notice. */
    MESHSYNC_SIM_KILL_BEFORE = 2, /**< Like KILL, in place of the next commit; queued commits are
                                       lost too. */
    MESHSYNC_SIM_KILL_AFTER = 3   /**< Like KILL, after the next commit is durable but before its
                                       result is told. */
} meshsync_sim_crash_kind;

/**
 * Crash a node, now or at its next commit. Uncommitted data is lost.
 *
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_crash(meshsync_sim *sim, uint32_t node,
                                                                   meshsync_sim_crash_kind kind);
/**
 * Kill a node at one of the next actions of its store: a put, a removal or a commit.
 *
 * @param[in] actions  Which action: 1 is the next one. 0 cancels the plan.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE    It is down.
 * @retval MESHSYNC_E_INVALID  No such node.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_crash_at(meshsync_sim *sim,
                                                                      uint32_t node,
                                                                      uint64_t actions);
/** Start a node that is down. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_restart(meshsync_sim *sim,
                                                                     uint32_t node,
                                                                     meshsync_error *error);

/** Fault of a node's store. */
typedef enum meshsync_sim_store_kind {
    MESHSYNC_SIM_STORE_GOOD = 0, /**< Nothing. */
    MESHSYNC_SIM_STORE_FULL = 1, /**< The store is full. */
    MESHSYNC_SIM_STORE_IO = 2    /**< Commits fail and change nothing. */
} meshsync_sim_store_kind;

/** Set the fault of a node's store. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_store_set(meshsync_sim *sim, uint32_t node, meshsync_sim_store_kind kind);

/**
 * Set the longest time of a node's commits, in us; 0: as in the options.
 *
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_store_slow(meshsync_sim *sim,
                                                                        uint32_t node,
                                                                        uint64_t commit_us_max);
/**
 * Limit the memory of a node's two state machines to what they use now plus more_bytes.
 *
 * @param[in] more_bytes  UINT64_MAX: no limit.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  No such node.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_memory_set(meshsync_sim *sim,
                                                                        uint32_t node,
                                                                        uint64_t more_bytes);

/**
 * Make a node's links metered, like meshsync_node_meter(), also after restarts, and sync the node
 * once, like meshsync_node_sync(). meshsync_sim_settle() makes all links free again.
 *
 * @param[in] round_bytes  0: no sync.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  No such node.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_meter(meshsync_sim *sim, uint32_t node,
                                                                   meshsync_metered metered,
                                                                   uint64_t round_bytes);

/** The protocol that a node claims to speak. Set size first. */
typedef struct meshsync_sim_protocol {
    size_t size;          /**< sizeof, set by the caller. */
    uint64_t version_min; /**< 0: as it is. */
    uint64_t version_max; /**< 0: as it is. */
    uint64_t features;    /**< Feature bits that the node offers in addition to its real ones. */
    uint64_t unknown;     /**< 1: the node sends message types and elements that only later versions
                               know. */
    uint64_t lacks;       /**< Feature bits that the node does not know, like an earlier version. */
} meshsync_sim_protocol;

/** Set the protocol that a node speaks from its next start on. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_sim_protocol_set(meshsync_sim *sim, uint32_t node, const meshsync_sim_protocol *protocol);

/** What a node keeps when it loses its disk. */
typedef enum meshsync_sim_disk_kind {
    MESHSYNC_SIM_KEY_KEPT = 0, /**< The identity key: the same device returns without its data. */
    MESHSYNC_SIM_KEY_LOST = 1  /**< Nothing: the node is a new device. */
} meshsync_sim_disk_kind;

/**
 * Replace the disk of a node with an empty one and restart the node. The node must join its spaces
 * again.
 *
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_disk_lose(meshsync_sim *sim,
                                                                       uint32_t node,
                                                                       meshsync_sim_disk_kind kind,
                                                                       meshsync_error *error);
/**
 * Back up the durable data of a node. This replaces the node's earlier backup.
 *
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_backup(meshsync_sim *sim,
                                                                    uint32_t node);
/**
 * Restart a node from its backup; MESHSYNC_E_NOT_FOUND if there is none.
 *
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_restore(meshsync_sim *sim,
                                                                     uint32_t node,
                                                                     meshsync_error *error);
/**
 * Start a second node on a copy of a node's folder: the same device runs twice.
 *
 * @param[out] clone  Number of the new node.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_LIMIT  MESHSYNC_SIM_NODES_MAX are there.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_clone(meshsync_sim *sim, uint32_t node,
                                                                   uint32_t *clone,
                                                                   meshsync_error *error);

/** Move a node's wall clock by ms, forward or back. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_clock_jump(meshsync_sim *sim,
                                                                        uint32_t node, int64_t ms);
/**
 * Let a node's wall clock run ppm millionths too fast from now on; below 0: too slow.
 *
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_clock_drift(meshsync_sim *sim,
                                                                         uint32_t node,
                                                                         int32_t ppm);
/** How far a node's wall clock is ahead of true time, in ms. @threads The one. @since 0.1 */
MESHSYNC_API int64_t meshsync_sim_clock_offset(const meshsync_sim *sim, uint32_t node);

/* --- the end -------------------------------------------------------------------------------- */

/**
 * Check whether all running nodes of each space hold the same data.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  Not yet; @p error names two nodes that differ.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_converged(meshsync_sim *sim,
                                                                       meshsync_error *error);
/**
 * End all faults and wait until the mesh converges: links, stores and clocks work again, crashed
 * nodes start, and time runs until all nodes hold the same data.
 *
 * @param[in] ms_max  Longest virtual time.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT  Some nodes still differ; @p error names them.
 * @threads The one.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_settle(meshsync_sim *sim,
                                                                    uint64_t ms_max,
                                                                    meshsync_error *error);

/** Counters of a simulation since it began. Set size first. */
typedef struct meshsync_sim_stats {
    size_t size;              /**< sizeof, set by the caller. */
    uint64_t events;          /**< Events that ran. */
    uint64_t bytes;           /**< Bytes that the network carried. */
    uint64_t connections;     /**< Connections made. */
    uint64_t cuts;            /**< Directions cut. */
    uint64_t resets;          /**< Connections broken so that both nodes noticed. */
    uint64_t half_opens;      /**< Connections broken so that no node noticed. */
    uint64_t corruptions;     /**< Bytes changed. */
    uint64_t crashes;         /**< Nodes that crashed. */
    uint64_t crashes_before;  /**< Crashes in place of a commit. */
    uint64_t crashes_after;   /**< Crashes right after a commit. */
    uint64_t powers;          /**< Crashes that the peers did not notice. */
    uint64_t restarts;        /**< Nodes started again. */
    uint64_t store_full;      /**< Batches that found the store full. */
    uint64_t store_io;        /**< Batches whose commit failed. */
    uint64_t disks_lost;      /**< Nodes that restarted on an empty disk. */
    uint64_t restores;        /**< Nodes that restarted from a backup. */
    uint64_t clones;          /**< Nodes that got a clone. */
    uint64_t clock_jumps;     /**< Wall clocks moved. */
    uint64_t commits;         /**< Batches committed. */
    uint64_t commits_refused; /**< Commits answered with an error. */
    uint64_t commits_unknown; /**< Commits whose outcome is unknown. */
    uint64_t changes_in;      /**< Changes accepted from peers. */
    uint64_t duplicates;      /**< Received changes that the node had already. */
    uint64_t pending;         /**< Changes received before their causes. */
    uint64_t rejected;        /**< Changes refused. */
    uint64_t missing;         /**< Missing causes that nodes asked for. */
    uint64_t held;            /**< Most changes held back at the same time because of their
                                   stamps. */
    uint64_t alarms;          /**< Alarms that nodes raised. */
    uint64_t conflicts;       /**< Ops that left siblings. */
    uint64_t crashes_at;      /**< Crashes in the middle of a transaction or a start. */
    uint64_t memory_out;      /**< Steps without enough memory; the state machine restarted. */
    uint64_t reordered;       /**< Packets that arrived after later packets of other connections. */
    uint64_t tails;           /**< Packets that were much later than others. */
    uint64_t drifts;          /**< Wall clocks that began to drift. */
    uint64_t slow_commits;    /**< Batches committed by a slow store. */
    uint64_t nodes_added;     /**< Nodes added after the start. */
    uint64_t nodes_retired;   /**< Nodes removed for ever. */
    uint64_t spaces_left;     /**< Times that a node left a space. */
    uint64_t strangers;       /**< Starts of nodes with another protocol version. */
} meshsync_sim_stats;

/** Get the statistics. @threads The one. @since 0.1 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_sim_get_stats(meshsync_sim *sim,
                                                                       meshsync_sim_stats *stats);

MESHSYNC_END_DECLS

#endif
