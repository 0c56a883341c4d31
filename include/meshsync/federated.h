/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file federated.h
 * @brief Federated tasks: secure sums of vectors, optionally with differential privacy.
 *
 * A task sums the vectors of several devices in rounds, which are numbered from 1. It reveals only
 * each round's sum, provided that one aggregator is honest. docs/guides/federated.md has the threat
 * model. These functions are part of libmeshsync-ml.
 *
 * Threads: only one thread at a time may use a task handle. Any number of handles, in any process
 * of the node, may refer to the same task and budget. No function may be called from a callback.
 */
#ifndef MESHSYNC_FEDERATED_H
#define MESHSYNC_FEDERATED_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Size of a task id: 64 hexadecimal digits and a terminating zero. */
#define MESHSYNC_TASK_ID_TEXT_BYTES 65
/** Maximum length of a task's definition. */
#define MESHSYNC_TASK_JSON_BYTES_MAX (256u << 10)
/** Maximum length of a layout. */
#define MESHSYNC_TASK_LAYOUT_BYTES_MAX (3u << 20)
/** Maximum number of parameters in a task's vectors. */
#define MESHSYNC_TASK_PARAMETERS_MAX (1u << 24)
/** Maximum number of contributors to a task. */
#define MESHSYNC_TASK_CONTRIBUTORS_MAX 1000
/** Maximum number of aggregators of a task. */
#define MESHSYNC_TASK_AGGREGATORS_MAX 8
/** Maximum number of rounds of a task. */
#define MESHSYNC_TASK_ROUNDS_MAX 100000

/** An open task, with the rows that were added since its last submission. */
typedef struct meshsync_task meshsync_task;

/**
 * Publish a task. The same definition always gives the same task.
 *
 * @param[in]  json  An object with "name", "size", "clip", "rounds", "contributors" and
 *     "aggregators", and optionally "minimum", "wait", "epsilon" and "delta"; see the guide.
 *     "layout", as for meshsync_task_set_layout(), declares the names and can replace "size".
 * @param[out] id    Receives the hash of the definition, in MESHSYNC_TASK_ID_TEXT_BYTES bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The definition is malformed. @p error names the setting.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_task_create(meshsync_space *space,
                                                                     const char *json, char *id,
                                                                     meshsync_error *error);

/**
 * Iterate over the ids of a space's tasks. Returns MESHSYNC_E_END after the last one.
 *
 * @param[in,out] id  A buffer of MESHSYNC_TASK_ID_TEXT_BYTES bytes with the previous id, or "".
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_task_next(meshsync_space *space, char *id,
                                                                   meshsync_error *error);

/**
 * Open a task. Passing an id means trusting the definition that has this hash.
 *
 * @param[in] budget  The budget that pays for submissions to a task with noise, or NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The definition has not arrived.
 * @retval MESHSYNC_E_INVALID    The id or the definition is malformed.
 * @retval MESHSYNC_E_REFUSED    A budget is given, but the task adds no noise.
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_task_open(meshsync_space *space,
                                                                   const char *id,
                                                                   const char *budget,
                                                                   meshsync_task **task,
                                                                   meshsync_error *error);

/** Free a handle and wipe its rows. Accepts NULL. @threads One at a time. @since 0.3 */
MESHSYNC_API void meshsync_task_close(meshsync_task *task);

/** Return the definition as JSON, valid until the close. @threads One at a time. @since 0.3 */
MESHSYNC_API const char *meshsync_task_definition(const meshsync_task *task);

/**
 * Name the values of the rows that are added from now on, and of the results that are read. Rows
 * and sites are then matched by name, in any order. Unless the task declares a layout, a submission
 * publishes its own to all members. With noise it publishes none, so meshsync_task_add() then
 * refuses a layout that is not positional.
 *
 * @param[in] json  NULL for no names, or an object such as
 *     `{"fields": ["loss", ["fc", "weight", [10, 64]]]}`. A field is a name, or a list of nested
 *     names that may end with a shape. Names are compared after joining them with dots. With
 *     `"positional": true`, inputs without names are taken to have the same order. "form" may hold
 *     any value, which is kept for the reader of a result.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The layout is malformed, or differs from the task or the added rows.
 * @threads One at a time per task. Does not block.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_task_set_layout(meshsync_task *task,
                                                                         const char *json,
                                                                         meshsync_error *error);

/**
 * Clip rows, and add them to the next submission. With noise, each person must have at most one
 * row in a submission. After a failure, no row of this call has been added.
 *
 * @param[in] rows    The rows, one after another.
 * @param[in] count   The number of values, which is a multiple of the task's size.
 * @param[in] weight  How many times each row counts. It must be 1 with noise.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A value is not finite, or @p count or @p weight is wrong.
 * @retval MESHSYNC_E_LIMIT    The total weight would exceed 2^32 divided by the contributors.
 * @threads One at a time per task. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_task_add(meshsync_task *task,
                                                                  const double *rows, size_t count,
                                                                  uint64_t weight,
                                                                  meshsync_error *error);

/**
 * Check that the task's budget, if it has one, can pay for all remaining rounds. This reserves
 * nothing.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_REFUSED    It cannot. @p error says how many rounds it can pay for.
 * @retval MESHSYNC_E_NOT_FOUND  The budget is not set.
 * @threads One at a time per task. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_task_check_budget(meshsync_task *task,
                                                                           meshsync_error *error);

/** What a submission contained. These numbers are exact, so they must not be published. */
typedef struct meshsync_task_receipt {
    size_t size;      /**< Set this to the sizeof of the struct. */
    uint64_t rows;    /**< Number of rows. */
    uint64_t clipped; /**< Number of rows that were scaled down to the task's clip. */
} meshsync_task_receipt;

/**
 * Charge the budget, and publish the masked sum of the added rows. The rows are discarded even if
 * the call fails, so that none counts twice. The errors below cost nothing. After a success,
 * check meshsync_task_warning().
 *
 * @param[out] receipt  May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID   The names or shapes differ from those of an input that has arrived.
 * @retval MESHSYNC_E_BUSY      The round is not open yet.
 * @retval MESHSYNC_E_STATE     The round is closed.
 * @retval MESHSYNC_E_EXISTS    This device has already submitted to the round.
 * @retval MESHSYNC_E_REFUSED   This device is no contributor, or the budget is missing or spent.
 * @retval MESHSYNC_E_PROTOCOL  An aggregator's key is malformed.
 * @threads One at a time per task. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_task_submit(meshsync_task *task,
                                                                     uint32_t round,
                                                                     meshsync_task_receipt *receipt,
                                                                     meshsync_error *error);

/** The outcome of a round. */
typedef struct meshsync_task_outcome {
    size_t size;      /**< Set this to the sizeof of the struct. */
    double count;     /**< The total weight, with noise if the task has any. */
    uint32_t inputs;  /**< Number of contributors in the sum. */
    int32_t included; /**< 1 if this device is one of them. */
    char reason[192]; /**< Why the round is void, or "" if it has a sum. */
} meshsync_task_outcome;

/**
 * Get the mean of a round: its sum divided by max(count, 1).
 *
 * @param[out] mean   Receives @p count values, which must be the task's size.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_BUSY      The round has not finished.
 * @retval MESHSYNC_E_INVALID   The inputs differ in their names or shapes, or the round is void and
 *                              @p outcome has the reason. Later rounds proceed.
 * @retval MESHSYNC_E_PROTOCOL  The result is malformed or was deleted.
 * @threads One at a time per task. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_task_result(meshsync_task *task,
                                                                     uint32_t round, double *mean,
                                                                     size_t count,
                                                                     meshsync_task_outcome *outcome,
                                                                     meshsync_error *error);

/**
 * Return the layout of the mean that meshsync_task_result() last gave, or NULL if it has no names.
 * That is the first to exist of: the handle's layout, the task's, this device's, and the first
 * contributor's. The text is valid until the next result or the close.
 *
 * @threads One at a time per task. Does not block.
 * @since 0.4
 */
MESHSYNC_API const char *meshsync_task_result_layout(const meshsync_task *task);

/**
 * Return a warning about the handle's last submission or result, or NULL. For example, clipping or
 * quantization may have destroyed most of an input. The text describes private data, so it must not
 * be published. It is valid until the next call with the handle.
 *
 * @threads One at a time per task. Does not block.
 * @since 0.4
 */
MESHSYNC_API const char *meshsync_task_warning(const meshsync_task *task);

/** What the current round waits for. */
typedef enum meshsync_task_phase {
    MESHSYNC_TASK_STARTING = 0, /**< The keys of the aggregators. */
    MESHSYNC_TASK_OPEN = 1,     /**< Inputs. */
    MESHSYNC_TASK_CLOSED = 2,   /**< The answers of the aggregators. */
    MESHSYNC_TASK_FINISHED = 3  /**< Nothing: all rounds have a result. */
} meshsync_task_phase;

/** The progress of a task, as far as this node knows. */
typedef struct meshsync_task_progress {
    size_t size;         /**< Set this to the sizeof of the struct. */
    double noise;        /**< Standard deviation of the total noise in each value of a sum. */
    uint32_t parameters; /**< The task's size. */
    uint32_t rounds;     /**< Its number of rounds. */
    uint32_t round;      /**< The current round, or the last one if the task is finished. */
    uint32_t inputs;     /**< Number of inputs to the current round. */
    int32_t phase;       /**< enum meshsync_task_phase. */
    int32_t contributes; /**< 1 if this device is a contributor. */
    int32_t submitted;   /**< 1 if it has an input in the current round. */
    char summary[324];   /**< For example "round 8: 4 of 5 inputs, waiting for oslo". */
} meshsync_task_progress;

/** Get the progress of a task. @threads One at a time per task. Reads the store. @since 0.3 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_task_status(meshsync_task *task, meshsync_task_progress *progress, meshsync_error *error);

/**
 * Do whatever is due from this aggregator, and return. Repeat the call until the task is finished.
 *
 * @param[out] finished  Receives 1 if there will be nothing more to do, otherwise 0.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_REFUSED  This device is not an aggregator.
 * @retval MESHSYNC_E_STATE    This node lacks a result that it had before, and must sync first.
 * @threads One at a time per task. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_task_aggregate(meshsync_task *task,
                                                                        int32_t *finished,
                                                                        meshsync_error *error);

/** A limit on what all tasks together reveal about each person in one of a device's data sets. */
typedef struct meshsync_budget {
    size_t size;      /**< Set this to the sizeof of the struct. */
    double epsilon;   /**< The limit. */
    double delta;     /**< The delta of `epsilon`, `spent` and `remaining`. */
    double spent;     /**< The epsilon of all submissions so far. */
    double remaining; /**< The largest epsilon of a task that the budget can still pay for. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The device that owns the budget. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< The name, zero-terminated. */
    uint8_t reserved[7];                    /**< Always 0. */
} meshsync_budget;

/**
 * Create a budget or change its limit. This never lowers what it has spent. A node that was
 * restored from a backup first waits up to 10 seconds per space to hear from every member and the
 * relay, and then continues from the totals that it had published.
 *
 * @param[in] spent  NULL, or an epsilon that is known to have been spent. It replaces that wait.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_REFUSED  The node was restored, and has not heard from all or finds no total.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_budget_set(meshsync_node *node,
                                                                    const char *name,
                                                                    double epsilon, double delta,
                                                                    const double *spent,
                                                                    meshsync_error *error);

/**
 * Get a budget of this device. Returns MESHSYNC_E_NOT_FOUND if it is not set.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_budget_get(meshsync_node *node,
                                                                    const char *name,
                                                                    meshsync_budget *budget,
                                                                    meshsync_error *error);

/**
 * Iterate over a space's ledger: each budget as its device signed it with its latest input.
 *
 * @param[in,out] budget  The previous entry, or zeros apart from `size`.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END       There are no more entries.
 * @retval MESHSYNC_E_PROTOCOL  The entry is malformed. Its device and name are set, so the
 *     iteration can continue.
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_budget_next(meshsync_space *space,
                                                                     meshsync_budget *budget,
                                                                     meshsync_error *error);

MESHSYNC_END_DECLS

#endif
