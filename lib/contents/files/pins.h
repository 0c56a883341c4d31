/* SPDX-License-Identifier: Apache-2.0 */
/* Named pins, and the checkout directories that belong to them. */
#ifndef MSY_FILES_PINS_H
#define MSY_FILES_PINS_H

#include "files/common.h"

/* Needs no turn. */
meshsync_status msy_content_pins_check_name(meshsync_bytes name, meshsync_error *error);
/* Stores one content of a pin without fetching it, or the pin itself if `root` is NULL. */
meshsync_status msy_content_pins_record(struct msy_files_space *own, meshsync_bytes name,
                                        const struct msy_content_root *root);
/* `roots` are valid encoded roots. */
meshsync_status msy_content_pins_add(struct msy_files_space *own, meshsync_bytes name,
                                     meshsync_bytes roots);
/* Deletes the checkout directory of a pin. Needs no turn. */
meshsync_status msy_content_pins_remove_checkout(const struct msy_files_space *own,
                                                 meshsync_bytes name, meshsync_error *error);
/* Unpins some contents, and returns E_END once the pin is gone. */
meshsync_status msy_content_pins_remove(struct msy_files_space *own, meshsync_bytes name);
/* Also works in a read-only node. */
meshsync_status msy_content_pins_next(struct msy_files_space *own, meshsync_bytes after,
                                      meshsync_content_pin_info *pin);
/* Removes an erased content from all pins and from the worker's other rows, and deletes the
 * checkout directories of those pins. */
meshsync_status msy_content_pins_erase(struct msy_files_space *own,
                                       const struct msy_content_root *root);
/* Deletes the checkouts that have a file for an erased path. This also finds the files whose bytes
 * were in the value, and so were never pinned. */
meshsync_status msy_content_pins_erase_path(struct msy_files_space *own, meshsync_bytes collection,
                                            meshsync_bytes path);

#endif
