/* SPDX-License-Identifier: Apache-2.0 */
/* The directory .meshwork/NAME, which locks a working copy and records where it came from. */
#ifndef MSY_WORKCOPY_RECORD_H
#define MSY_WORKCOPY_RECORD_H

#include "workcopy/collection.h"
#include "workcopy/place.h"

#define MSY_WC_RECORD_NAME "record"

enum { MSY_WC_MERGED_MAX = 15, MSY_WC_ONLY_BYTES_MAX = 16384 };

struct msy_wc_ref {
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* The version's automatic tag, or "" for none. */
    uint8_t hash[MESHSYNC_DIGEST_BYTES];    /* Of its listing. */
};

/* What the file .meshwork/NAME/record holds. It is all zeros if there is no such file. */
struct msy_wc_state {
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    /* The version that was last pushed or pulled here. Between the pull and the push of a pin's
     * conflict, it has the name of our side, and the hash of the merge. */
    struct msy_wc_ref base;
    struct msy_wc_ref pulling; /* The target of an unfinished pull. A push must refuse. */
    struct msy_wc_ref pushing; /* The version that a push is about to create. */
    /* The versions that pulls have merged into the files, up to the first empty name. With the
     * base, they become the parents of the next push. */
    char merged[MSY_WC_MERGED_MAX][MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t link[8];                  /* See msy_wc_record_trust_link(). */
    char only[MSY_WC_ONLY_BYTES_MAX]; /* The selection, one pattern per line, or "" for all. */
    char node[PATH_MAX];
    char collection[MSY_WC_COLLECTION_BYTES];
};

/* Too large for a stack. */
struct msy_wc_record {
    const struct msy_wc_place *place;
    int dir_fd;  /* .meshwork/NAME, or -1 if a reader found none. */
    int lock_fd; /* -1 unless this command has the lock, and so may write into `dir_fd`. */
    bool exists;
    bool lacks_modes; /* The file system shows every file as executable, as FAT does. */
    struct msy_wc_state state;
};

/* A writer creates the directory, and gets E_BUSY while another command has the lock. A reader
 * takes the lock only if it is free. Refuses a .meshwork that is a link or that Git tracks. If Git
 * cannot be asked, a record that it may have checked out counts as absent. Call
 * msy_wc_record_close() after a failure too. */
meshsync_status msy_wc_record_open(struct msy_wc_record *record, const struct msy_wc_place *place,
                                   bool writes, meshsync_error *error);
/* Stores record->state atomically and durably. */
meshsync_status msy_wc_record_save(struct msy_wc_record *record, meshsync_error *error);
void msy_wc_record_close(struct msy_wc_record *record);
/* Git can deliver a link in place of the path. A pull therefore follows one only to the directory
 * that a push has noted here. */
void msy_wc_record_trust_link(struct msy_wc_record *record);

meshsync_status msy_wc_state_encode(const struct msy_wc_state *state, struct msy_buf *out);
/* Returns E_STORE_CORRUPT or E_STORE_VERSION. */
meshsync_status msy_wc_state_decode(meshsync_bytes bytes, struct msy_wc_state *state);
/* Appends a regular file, up to out->max bytes. Follows no link. Returns an errno value: EFBIG if
 * the file is longer, and EINVAL or ELOOP for another kind of file. */
int msy_wc_read_file(int dir_fd, const char *name, struct msy_buf *out);
/* Replaces a file durably, with the mode that the umask allows. Returns an errno value. */
int msy_wc_write_file(int dir_fd, const char *name, const char *temporary, meshsync_bytes bytes);

#endif
