/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a small file for the three lines that every Git LFS pointer has. */
#include "workcopy/lfs_pointer.h"

#include "fs/fs.h"

#define LFS_FIRST_LINE "version https://git-lfs.github.com/spec/v1"
#define LFS_OID "\noid sha256:"
enum { LFS_BYTES_MAX = 1023, LFS_OID_DIGITS = 64 }; /* From the specification of pointers. */

/* Git may have converted the line ends to CRLF. */
static bool lfs_is_pointer(const char *text)
{
    const char *oid = strstr(text, LFS_OID);
    return strncmp(text, LFS_FIRST_LINE, strlen(LFS_FIRST_LINE)) == 0 && oid != NULL &&
           strspn(oid + strlen(LFS_OID), "0123456789abcdef") == LFS_OID_DIGITS &&
           strstr(oid, "\nsize ") != NULL;
}

meshsync_status msy_wc_refuse_lfs_pointer(struct msy_wc_call *call, int file,
                                          const struct msy_wc_entry *entry)
{
    char text[LFS_BYTES_MAX + 1], shown[MSY_WC_SHOWN_BYTES];
    size_t len = 0;
    /* Storing the file reports a failure to read it. */
    if (entry->root.size > LFS_BYTES_MAX || msy_wc_has_flag(call, MESHSYNC_WORKCOPY_APPROVE) ||
        msy_fs_read_at(file, text, (size_t)entry->root.size, 0, &len) != 0) {
        return MESHSYNC_OK;
    }
    text[len] = '\0';
    return lfs_is_pointer(text)
               ? msy_fail(call->error, MESHSYNC_E_REFUSED,
                          "%s is a Git LFS pointer and not the data, so nothing was pushed; run "
                          "'git lfs pull' first, or push with `approve` to record pointers",
                          msy_wc_show(entry->path, shown))
               : MESHSYNC_OK;
}
