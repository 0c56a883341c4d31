/* SPDX-License-Identifier: Apache-2.0 */
/* The bytes that start every connection (docs/internals/protocol.md, sections 1 and 3). */
#ifndef MSY_WIRE_LINK_PREAMBLE_H
#define MSY_WIRE_LINK_PREAMBLE_H

#define MSY_LINK_PREAMBLE "msy\x01"
/* The Noise prologue, which includes the plaintext preambles of both sides. It can be a constant,
 * because a link with any other preamble is closed before the handshake. */
#define MSY_LINK_PROLOGUE "meshsync link 1 " MSY_LINK_PREAMBLE MSY_LINK_PREAMBLE

#endif
