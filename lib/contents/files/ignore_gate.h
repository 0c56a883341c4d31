/* SPDX-License-Identifier: Apache-2.0 */
/* Delays the background fetches of a folder until its ignore patterns are in force. */
#ifndef MSY_FILES_IGNORE_GATE_H
#define MSY_FILES_IGNORE_GATE_H

#include "files/common.h"

struct msy_ignore_gate {
    /* Both have the format of own->ignored. */
    struct msy_buf incoming; /* Patterns that have arrived, and that the folder has not adopted. */
    struct msy_buf awaited;  /* Encoded roots of missing ignore files. Zeros if none is known. */
    uint64_t until_ms;
    uint32_t crc;
    uint32_t state;  /* Changes whenever a delayed fetch may have become free to start. */
    bool is_judging; /* The queue may still have contents that own->ignored matches. */
};

void msy_ignore_gate_init(struct msy_ignore_gate *gate, struct msy_alloc *alloc);
void msy_ignore_gate_fini(struct msy_ignore_gate *gate);
/* Reads the ignore files in the current state. A failure only costs bandwidth. */
void msy_ignore_gate_update(struct msy_ignore_gate *gate, struct msy_files_space *own);

enum msy_ignore_outlook { MSY_IGNORE_UNLIKELY, MSY_IGNORE_UNKNOWN, MSY_IGNORE_LIKELY };
/* Predicts whether a queued content will turn out to be ignored. */
enum msy_ignore_outlook msy_ignore_gate_judge(const struct msy_ignore_gate *gate,
                                              struct msy_files_space *own,
                                              const struct msy_content_root *root);

#endif
