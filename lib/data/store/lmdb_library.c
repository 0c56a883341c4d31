/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the LMDB library has the file format that the store reads. */
#include "base/error.h"
#include "store/lmdb_store.h"

/* LMDB 1.0 has another page layout, which its previews, numbered 0.9.90, have too. It calls the
 * files of 0.9 invalid, and this library could not check its pages. */
#define LIBRARY_IS_SUPPORTED(major, minor, patch) ((major) == 0 && (minor) == 9 && (patch) < 90)
#if !LIBRARY_IS_SUPPORTED(MDB_VERSION_MAJOR, MDB_VERSION_MINOR, MDB_VERSION_PATCH)
#error "this LMDB has another file format: point PKG_CONFIG_PATH to a release of LMDB 0.9"
#endif

meshsync_status msy_store_check_library(meshsync_error *error)
{
    int major = 0, minor = 0, patch = 0;
    msy_store_library(&major, &minor, &patch);
    return LIBRARY_IS_SUPPORTED(major, minor, patch)
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                          "the loaded library LMDB %d.%d.%d has another file format: install a "
                          "release of LMDB 0.9, or select one with LD_LIBRARY_PATH",
                          major, minor, patch);
}
