/* tls.h - TLS on a connected socket, with the system's OpenSSL.
 *
 * dlopen() loads OpenSSL only when an address asks for TLS: linking libssl would double the time of
 * a whole run. Building vlock needs only the headers (see CMakeLists.txt).
 *
 * The server's certificate is verified, its host name included. OpenSSL finds the CA by its hash
 * in the system's CA directory. Reading the system's bundle takes longer than everything else
 * together, so that happens only if verification with the directory fails. */
#ifndef VLOCK_WIRE_TLS_TLS_H
#define VLOCK_WIRE_TLS_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/loop.h"
#include "base/outcome.h"
#include "conf/address/address.h"
#include "conf/connect.h"

struct tls;

/* tls_describe_library() writes OpenSSL's version into `text`, or why OpenSSL cannot be loaded. */
enum { TLS_LIBRARY_BYTES = 256 };
void tls_describe_library(char text[TLS_LIBRARY_BYTES]);

/* ---- what all connections share ----
 *
 * A process loads the files connect->cacert, ->cert and ->key once for all connections that have
 * the same connect->tls_set. A connection whose `connect` has no client certificate presents
 * none. */

/* If one of the TLS files is a pipe, waits for its writer until `deadline_ms`, and then loads all
 * the files. A pipe can be read only once, so call this before a fork. A failure is reported later,
 * by tls_files_load(). For a quorum, handles each member that uses TLS. */
void tls_files_await(const struct connect_options *connect, struct loop *loop, int64_t deadline_ms);

/* Loads the TLS files for a new connection, unless they are unchanged since the last load. Never
 * waits, because a lease may need renewal. If a reload fails for any reason, keeps using what was
 * loaded before. Returns FAILED with exit status 71 if this machine has no OpenSSL; with 78 if a
 * file cannot be used. */
enum outcome tls_files_load(const struct connect_options *connect, struct error *why);

/* ---- one connection ---- */

/* Prepares TLS on the connected non-blocking socket `fd`, which the caller keeps and closes.
 * tls_files_load() must have succeeded. Returns FAILED with exit status 78 if the name of the
 * server is not valid; with 71 if out of memory. */
enum outcome tls_open(int fd, const struct address *address, const struct connect_options *connect,
                      struct tls **out, struct error *why);

/* Continues the handshake. Returns DONE when it is finished, or PENDING if the caller must poll for
 * tls_events() and call again. Returns FAILED with exit status 77 if the server could not be
 * verified, or rejected us; with 78 if the server is a cluster node whose certificate does not
 * match the host in the URL (TRUST_URL); with 76 if it does not speak TLS; with 69 if the
 * connection ended during the handshake. */
enum outcome tls_handshake(struct tls *tls, struct error *why);

/* tls_read() and tls_write() work like read() and send(): they return the number of bytes, 0 at end
 * of file, or -1 with errno. After EAGAIN, poll for tls_events(). After EPROTO, get the message
 * from tls_explain_error(). */
ssize_t tls_read(struct tls *tls, void *bytes, size_t size);
ssize_t tls_write(struct tls *tls, const void *bytes, size_t size);

/* Returns what the last unfinished call waits for: POLLIN or POLLOUT. */
short tls_events(const struct tls *tls);

/* Returns for how many days the server's certificate is still valid; -1 if it was not verified. */
int tls_certificate_days(const struct tls *tls);

/* Returns true if there are decrypted bytes to read. poll() does not know about them. */
bool tls_has_buffered_bytes(const struct tls *tls);

/* Writes into `why` what went wrong in the last call that failed with EPROTO. Always returns
 * FAILED, with exit status 76, 77 or 78. */
enum outcome tls_explain_error(const struct tls *tls, struct error *why);

/* Frees `tls`, which may be NULL. The socket stays open. */
void tls_close(struct tls *tls);

#endif
