/* SPDX-License-Identifier: Apache-2.0 */
/* The pin PATH.mesh, which names a version (docs/reference/pins.md). It is untrusted input. */
#ifndef MSY_WORKCOPY_PIN_H
#define MSY_WORKCOPY_PIN_H

#include <meshsync/storage.h>
#include <meshsync/sync.h>

#include "workcopy/record.h"

enum { MSY_WC_PIN_ADDRESSES_MAX = 8, MSY_WC_PIN_BYTES_MAX = 16384 };

struct msy_wc_pin {
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    char collection[MSY_WC_COLLECTION_BYTES];
    struct msy_wc_ref version;
    char other[MESHSYNC_NAME_BYTES_MAX + 1];  /* The second version of a Git conflict. */
    char common[MESHSYNC_NAME_BYTES_MAX + 1]; /* Its base, which the style diff3 shows. */
    char storage[MESHSYNC_STORAGE_URL_BYTES_MAX];
    uint32_t addresses_count;
    char addresses[MSY_WC_PIN_ADDRESSES_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
};

/* True if two pins, or a pin and a record's state, belong to the same path of the same space. */
#define MSY_WC_SAME_DATA(a, b)                                                                     \
    (memcmp((a)->space, (b)->space, MESHSYNC_SPACE_ID_BYTES) == 0 &&                               \
     strcmp((a)->collection, (b)->collection) == 0)
/* Makes that so. */
#define MSY_WC_COPY_DATA(to, from)                                                                 \
    (memcpy((to)->space, (from)->space, MESHSYNC_SPACE_ID_BYTES),                                  \
     (void)memcpy((to)->collection, (from)->collection, MSY_WC_COLLECTION_BYTES))

/* Returns E_TYPE for a file of another kind, which must not be overwritten. After E_CONFLICT
 * (Git's markers), the space and addresses are valid, so a command that replaces the version may
 * continue. `shown` names the path. */
meshsync_status msy_wc_pin_parse(meshsync_bytes text, const char *shown, struct msy_wc_pin *pin,
                                 meshsync_error *error);
meshsync_status msy_wc_pin_format(const struct msy_wc_pin *pin, struct msy_buf *text);
/* The same for MSY_WC_PROJECT_NAME, which has only a space, a storage and addresses. */
meshsync_status msy_wc_project_parse(meshsync_bytes text, struct msy_wc_pin *project,
                                     meshsync_error *error);
meshsync_status msy_wc_project_format(const struct msy_wc_pin *project, struct msy_buf *text);
/* Also returns E_NOT_FOUND, with a zeroed pin. */
meshsync_status msy_wc_pin_read(const struct msy_wc_place *place, struct msy_wc_pin *pin,
                                meshsync_error *error);
/* Replaces the pin atomically unless it says the same, and makes Git ignore the path. */
meshsync_status msy_wc_pin_write(const struct msy_wc_record *record, const struct msy_wc_pin *pin,
                                 meshsync_error *error);
/* True for a name that a line can hold and a terminal can show. */
bool msy_wc_pin_can_name(const char *version);
/* Returns false unless the address is HOST:PORT. Drops duplicates and those beyond the limit. */
bool msy_wc_pin_add_address(struct msy_wc_pin *pin, const char *address);
/* Returns false unless the URL is an absolute path, or s3://BUCKET/PREFIX without settings. */
bool msy_wc_pin_set_storage(struct msy_wc_pin *pin, const char *url);
/* Appends the paths of the pins in and below a directory, sorted, each with its suffix and a
 * zero. Enters no link, node, pinned path or other repository. */
meshsync_status msy_wc_pin_find_all(const char *directory, struct msy_buf *paths,
                                    meshsync_error *error);

#endif
