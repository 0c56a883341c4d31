/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the types of network file systems. */
#include "fs/remote.h"

#include <linux/magic.h>
#include <stddef.h>
#include <sys/vfs.h>

#include "fs/kernel.h"

/* Remote file systems. LMDB's documentation forbids them, even if all processes run on one host.
 * FUSE and virtiofs are not listed, because they may serve local files. */
static const struct {
    uint32_t magic;
    const char *name;
} folder_remotes[] = {
    {NFS_SUPER_MAGIC, "NFS"},   {SMB_SUPER_MAGIC, "SMB"},    {MSY_FS_CIFS_MAGIC, "SMB"},
    {MSY_FS_SMB2_MAGIC, "SMB"}, {V9FS_MAGIC, "9p"},          {AFS_SUPER_MAGIC, "AFS"},
    {AFS_FS_MAGIC, "AFS"},      {MSY_FS_CEPH_MAGIC, "Ceph"}, {CODA_SUPER_MAGIC, "Coda"},
    {NCP_SUPER_MAGIC, "NCP"},
};

const char *msy_fs_remote(const char *folder)
{
    struct statfs found;
    if (statfs(folder, &found) != 0 || msy_fs_is_gvisor_volume((uint32_t)found.f_type)) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof folder_remotes / sizeof folder_remotes[0]; i++) {
        if ((uint32_t)found.f_type == folder_remotes[i].magic) {
            return folder_remotes[i].name;
        }
    }
    return NULL;
}
