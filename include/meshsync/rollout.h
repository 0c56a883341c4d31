/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file rollout.h
 * @brief Staged roll-outs: some devices try a new tag before an alias moves to it.
 *
 * There is no controller. Each node computes its version from a replicated plan and from the
 * devices' reports. To finish a roll-out, move the alias with meshsync_tag_alias().
 * These functions are in libmeshsync-ml. See docs/guides/rollouts.md.
 *
 * Threads: the functions in this header may be called from any thread except the network thread.
 */
#ifndef MESHSYNC_ROLLOUT_H
#define MESHSYNC_ROLLOUT_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Maximum number of devices that a plan lists. A percentage can select any number. */
#define MESHSYNC_ROLLOUT_DEVICES_MAX 10000
/** Maximum length of the reason in a report, in bytes of UTF-8. */
#define MESHSYNC_ROLLOUT_WHY_BYTES_MAX 1023

/** Selects the devices that try a tag. When a roll-out is widened, a 0 keeps the setting. */
typedef struct meshsync_rollout_plan {
    size_t size;     /**< Set this to the sizeof of the struct. */
    const char *tag; /**< The new tag. An alias is resolved by the call. */
    double percent;  /**< Each device's chance of selection: 0 to 100, in steps of 0.01. */
    const char *const *devices; /**< Further devices, each as a shell pattern for names, or as at
                                     least 8 digits of an id. They are resolved by the call. */
    size_t devices_count;       /**< Number of patterns. */
    uint64_t max_failures;      /**< Number of failed devices at which all fall back. Default 1. */
} meshsync_rollout_plan;

/** The state of a roll-out. Unless it is active, all devices use the alias. */
typedef enum meshsync_rollout_state {
    MESHSYNC_ROLLOUT_NONE = 0,        /**< The alias has no plan. */
    MESHSYNC_ROLLOUT_ACTIVE = 1,      /**< The selected devices use the new tag. */
    MESHSYNC_ROLLOUT_ROLLED_BACK = 2, /**< Too many devices failed. */
    MESHSYNC_ROLLOUT_ABORTED = 3,     /**< meshsync_rollout_abort() was called. */
    MESHSYNC_ROLLOUT_ENDED = 4,       /**< The alias has moved, or the new tag was deleted. */
    MESHSYNC_ROLLOUT_INVALID = 5      /**< The plan is malformed, or its author may not tag. */
} meshsync_rollout_state;

/** What a selected device has reported. */
typedef enum meshsync_trial_state {
    MESHSYNC_TRIAL_WAITING = 0, /**< It has not begun, or was interrupted without a result. */
    MESHSYNC_TRIAL_STARTED = 1, /**< It has begun, and has no result yet. */
    MESHSYNC_TRIAL_HEALTHY = 2, /**< The new tag works. */
    MESHSYNC_TRIAL_FAILED = 3   /**< The new tag failed. This is final for the plan. */
} meshsync_trial_state;

/** A roll-out, as this node knows it. */
typedef struct meshsync_rollout_info {
    size_t size;           /**< Set this to the sizeof of the struct. */
    double percent;        /**< As in the plan. */
    uint64_t max_failures; /**< As in the plan. */
    uint64_t counts[4];    /**< Number of selected devices in each meshsync_trial_state. */
    int32_t state;         /**< enum meshsync_rollout_state. */
    int32_t recorded;      /**< 1 if the call started a trial or recorded its result. */
    char tag[MESHSYNC_NAME_BYTES_MAX + 1];     /**< The plan's tag, or "". */
    char stable[MESHSYNC_NAME_BYTES_MAX + 1];  /**< The tag to which the alias points. */
    char current[MESHSYNC_NAME_BYTES_MAX + 1]; /**< The one of these that this device should use. */
    uint8_t reserved[5];                       /**< Always 0. */
} meshsync_rollout_info;

/** A selected device and its report. */
typedef struct meshsync_rollout_device {
    size_t size;                            /**< The sizeof of the struct. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< Its id. */
    const char *name;                       /**< Its name, or "". */
    const char *why;                        /**< The reason that it gave, or "". */
    int32_t state;                          /**< enum meshsync_trial_state. */
    int32_t reserved;                       /**< Always 0. */
} meshsync_rollout_device;

/** Receives a device, which is valid during the call. Returns 0 to continue, or else cancels. */
typedef int32_t (*meshsync_rollout_device_fn)(void *user, const meshsync_rollout_device *device);

/**
 * Start a roll-out, or widen the active roll-out of the same tag, which only adds devices. A plan
 * for another tag replaces the current plan.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The alias or the tag does not exist, or a pattern matches nothing.
 * @retval MESHSYNC_E_INVALID    A setting is out of range, or a new plan has neither a percentage
 *                               nor devices.
 * @retval MESHSYNC_E_STATE      The tag was rolled back, or the percentage would decrease. Abort
 *                               the roll-out first.
 * @retval MESHSYNC_E_REFUSED    This device may not tag.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_rollout_set(meshsync_space *space, const char *alias, const meshsync_rollout_plan *plan,
                     meshsync_error *error);

/**
 * Return all devices to the alias. An abort wins over a concurrent widening.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The alias has no roll-out in progress.
 * @retval MESHSYNC_E_REFUSED    This device may not tag.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_rollout_abort(meshsync_space *space,
                                                                       const char *alias,
                                                                       meshsync_error *error);

/**
 * Get the state of an alias's roll-out, without writing anything.
 *
 * @param[in] each  Receives each selected device. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The alias does not exist.
 * @threads Any. Reads the store, in a time that grows with the number of devices.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_rollout_status(meshsync_space *space, const char *alias, meshsync_rollout_device_fn each,
                        void *user, meshsync_rollout_info *info, meshsync_error *error);

/**
 * Get the tag that this device should load, in info->current. If that is the new tag, record that a
 * trial has started. Each thread of each process is a worker, and all workers of a device share
 * one trial. It has failed if a worker ends its process, closes its node or begins again without a
 * result. A node opened read-only falls back too, but tells no peer, and info->recorded is 0.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The alias does not exist.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_rollout_begin(meshsync_space *space,
                                                                       const char *alias,
                                                                       meshsync_rollout_info *info,
                                                                       meshsync_error *error);

/**
 * Report the result of this device's trial. A healthy device can report a failure later. If the
 * device is not trying the current plan's tag, nothing is written and info->recorded is 0. A
 * failure counts at once, and success when no other worker is still trying.
 *
 * @param[in] result  MESHSYNC_TRIAL_HEALTHY, MESHSYNC_TRIAL_FAILED, or MESHSYNC_TRIAL_WAITING for a
 *     trial that was interrupted on purpose.
 * @param[in] why     The reason, or NULL. So that no failure is lost, a long reason is cut and ends
 *     with "...", and text that is not UTF-8 has its non-ASCII bytes replaced by "?".
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The alias does not exist.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_rollout_report(meshsync_space *space, const char *alias, meshsync_trial_state result,
                        const char *why, meshsync_rollout_info *info, meshsync_error *error);

/** The beginning or the result of one worker's part in a trial. */
typedef struct meshsync_trial_step {
    size_t size;        /**< Set this to the sizeof of the struct. */
    const char *worker; /**< A name that the worker keeps when it restarts, or NULL for the calling
                             thread. A named worker has crashed only if it begins again. */
    const char *why;    /**< See meshsync_rollout_report(). */
    int64_t state;      /**< MESHSYNC_TRIAL_STARTED to begin, or else the result. */
} meshsync_trial_step;

/**
 * Do meshsync_rollout_begin() or meshsync_rollout_report() for a worker that is not a thread, such
 * as a script or a coroutine.
 *
 * @retval MESHSYNC_E_LIMIT  More than 2,048 workers are trying at once.
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_rollout_step(meshsync_space *space, const char *alias, const meshsync_trial_step *step,
                      meshsync_rollout_info *info, meshsync_error *error);

/** The result of meshsync_rollout_check(). */
typedef struct meshsync_rollout_warning {
    size_t size;     /**< Set this to the sizeof of the struct. */
    char text[2048]; /**< Names the roll-out, a device and its reason. Empty if none has failed. */
} meshsync_rollout_warning;

/**
 * Find out whether a version has failed in a roll-out of any alias, under this or another name.
 * Call this before you give the version to more devices.
 *
 * @param[in] tag  A tag or an alias.
 *
 * @retval MESHSYNC_OK           Also if the version has failed.
 * @retval MESHSYNC_E_NOT_FOUND  The tag does not exist.
 * @threads Any. Compares the tag with those that have failed, up to the first difference.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_rollout_check(meshsync_space *space, const char *tag, meshsync_rollout_warning *warning,
                       meshsync_error *error);

/** Name a meshsync_rollout_state, such as "rolled back". @threads Any. @since 0.3 */
MESHSYNC_API const char *meshsync_rollout_state_name(int32_t state);
/** Name a meshsync_trial_state, such as "healthy". @threads Any. @since 0.3 */
MESHSYNC_API const char *meshsync_trial_state_name(int32_t state);

MESHSYNC_END_DECLS

#endif
