/* SPDX-License-Identifier: Apache-2.0 */
/* All I/O on the store's own data files, on a real disk or in memory. A file is named by a number,
 * which is odd for a pack. These functions need no lock. They return 0 or an errno value. */
#ifndef MSY_CONTENT_STORE_DISK_H
#define MSY_CONTENT_STORE_DISK_H

#include "content_store/content_store.h"

enum { MSY_CS_NAME_BYTES = 24 };
/* Set in the number of a part file, which holds pieces. Release 0.3 ignores such names. */
#define MSY_CS_PART (UINT64_C(1) << 62)

struct msy_cs_disk {
    struct msy_cstore_disk *memory; /* NULL on a real disk. */
    int fd;                         /* The directory of the data files. */
    uint64_t part_bit;              /* MSY_CS_PART, or 0 in a relay, whose numbers are random. */
};
struct msy_cs_file {
    struct msy_cstore_disk *memory;
    uint64_t number;
    int fd; /* -1 if closed or in memory. */
};
/* The permissions of a complete file, and of one that msy_cstore_recheck() watches. */
enum { MSY_CS_SEALED = 0444, MSY_CS_WATCHED = 0400 };
enum msy_cs_mode { MSY_CS_READ, MSY_CS_WRITE, MSY_CS_CREATE };

static inline bool msy_cs_is_pack(uint64_t number)
{
    return (number & 1) != 0;
}
meshsync_status msy_cs_status(int errno_value);
bool msy_cs_is_zero(meshsync_bytes bytes);
void msy_cs_file_name(const struct msy_cs_disk *disk, uint64_t number,
                      char name[MSY_CS_NAME_BYTES]);

int msy_cs_file_open(const struct msy_cs_disk *disk, uint64_t number, enum msy_cs_mode mode,
                     struct msy_cs_file *file);
void msy_cs_file_close(struct msy_cs_file *file);
/* Returns ENODATA if the file is too short, after reading what it has. */
int msy_cs_file_read(const struct msy_cs_file *file, uint64_t offset, void *buffer, size_t len);
int msy_cs_file_write(const struct msy_cs_file *file, uint64_t offset, meshsync_bytes bytes);
int msy_cs_file_zero(const struct msy_cs_file *file, struct msy_cstore_range range);
int msy_cs_file_resize(const struct msy_cs_file *file, uint64_t size);
/* Starts writing to the disk, so that the next sync has less to wait for. */
void msy_cs_file_write_back(const struct msy_cs_file *file);
/* Makes a complete plain file read-only. */
void msy_cs_file_seal(const struct msy_cs_file *file);
/* Returns false if the file system has no reflinks. */
bool msy_cs_reflink(int from_fd, int to_fd);

/* Syncs a file, or the directory if `number` is 0. Neither call needs the file to exist. */
int msy_cs_disk_sync(const struct msy_cs_disk *disk, uint64_t number);
int msy_cs_disk_unlink(const struct msy_cs_disk *disk, uint64_t number);
/* Syncs the whole file system. Returns ENOSYS if that would not report a failed write. */
int msy_cs_disk_sync_all(const struct msy_cs_disk *disk);
/* Renames a file that has no other links to `name` in `dir_fd`. */
int msy_cs_disk_move(const struct msy_cs_disk *disk, uint64_t number, int dir_fd, const char *name,
                     uint32_t mode);
/* Returns the free bytes beyond the reserve, which is negative once the reserve is in use. */
int64_t msy_cs_disk_spare(const struct msy_cs_disk *disk);
/* Appends the numbers of all files, as be64. */
int msy_cs_disk_list(const struct msy_cs_disk *disk, struct msy_buf *numbers);
struct msy_store *msy_cs_disk_index(struct msy_cstore_disk *memory);

#endif
