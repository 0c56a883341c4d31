/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file export.h
 * @brief The release number, and the visibility and linkage macros that the other headers use.
 *
 * Threads: this header declares no functions.
 */
#ifndef MESHSYNC_EXPORT_H
#define MESHSYNC_EXPORT_H

/** The release of these headers. */
#define MESHSYNC_VERSION_MAJOR 0
#define MESHSYNC_VERSION_MINOR 6
#define MESHSYNC_VERSION_PATCH 0
#define MESHSYNC_VERSION_STRING "0.6.0"
/** The release as one number, for comparisons in code or in #if. Release 1.2.3 is 10203. */
#define MESHSYNC_VERSION_NUMBER                                                                    \
    (MESHSYNC_VERSION_MAJOR * 10000 + MESHSYNC_VERSION_MINOR * 100 + MESHSYNC_VERSION_PATCH)

#if defined(__GNUC__)
/** Mark an exported function, and a result that the caller must check. */
#define MESHSYNC_API __attribute__((visibility("default")))
#define MESHSYNC_NODISCARD __attribute__((warn_unused_result))
#else
#define MESHSYNC_API
#define MESHSYNC_NODISCARD
#endif

#ifdef __cplusplus
/** Give the declarations between them C linkage in C++. */
#define MESHSYNC_BEGIN_DECLS extern "C" {
#define MESHSYNC_END_DECLS }
#else
#define MESHSYNC_BEGIN_DECLS
#define MESHSYNC_END_DECLS
#endif

#endif
