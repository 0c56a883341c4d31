/* SPDX-License-Identifier: Apache-2.0 */
/* The files in which a space keeps the ciphertext of the one envelope that it is uploading to a
 * relay, and of the one that it is downloading. Losing one only repeats the transfer. */
#ifndef MSY_NODE_ENVELOPE_FILE_H
#define MSY_NODE_ENVELOPE_FILE_H

#include "node/common.h"

/* The file of a partly transferred envelope takes at most one part in this many of the free disk
 * space. The transfer of a larger envelope does not outlast a long outage. */
#define MSY_RELAY_PARTIAL_DISK_SHARE 4u

enum msy_envelope_way { MSY_ENVELOPE_IN, MSY_ENVELOPE_OUT };

struct msy_envelope_file {
    int fd; /* -1 if closed. */
    uint64_t size;
};

/* These return false after any failure, and in a simulation. `creates` replaces the file. */
bool msy_envelope_file_open(struct msy_envelope_file *file, const meshsync_space *space,
                            enum msy_envelope_way way, bool creates);
bool msy_envelope_file_append(struct msy_envelope_file *file, meshsync_bytes bytes);
bool msy_envelope_file_read(const struct msy_envelope_file *file, uint64_t offset, void *out,
                            size_t len);
bool msy_envelope_file_sync(const struct msy_envelope_file *file);
void msy_envelope_file_close(struct msy_envelope_file *file);
/* These return 0 or an errno value. A missing file is no failure. */
int msy_envelope_file_remove(const meshsync_space *space, enum msy_envelope_way way);
int msy_envelope_files_remove(const meshsync_space *space);

#endif
