/* Socket options. Those that are not named here are accepted and have no effect. */

#include "preload.h"
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

/* Linux's limit for the keepalive times, in seconds. */
#define MAX_KEEPALIVE 32767

static int set_tcp_option(struct socket *socket, int name, int value) {
    bool is_keepalive = name == TCP_KEEPIDLE || name == TCP_KEEPINTVL || name == TCP_KEEPCNT;
    if (is_keepalive && (value < 1 || value > MAX_KEEPALIVE)) return fail(EINVAL);
    bool has_connection = socket->state != FRESH && socket->state != LISTENING;
    if (name == TCP_KEEPIDLE) socket->keepalive_idle = value;
    if (name == TCP_KEEPINTVL) socket->keepalive_interval = value;
    /* Servers set the number of probes last. */
    if (name == TCP_KEEPCNT && has_connection && socket->keepalive_idle) {
        uint64_t times = (uint64_t)socket->keepalive_idle << 32 | socket->keepalive_interval;
        emit(KEEPALIVE, id_of(socket), times, value);
    }
    if (name == TCP_NODELAY && value) {
        socket->has_no_delay = true;
        if (has_connection) emit(NO_DELAY, id_of(socket), 0, 0);
    }
    return 0;
}

EXPORT int setsockopt(int fd, int level, int name, const void *value, socklen_t length) {
    struct socket *socket = socket_of(fd);
    if (!socket) return REAL(setsockopt)(fd, level, name, value, length);
    if (length < sizeof(int)) return fail(EINVAL);
    if (level == IPPROTO_TCP) return set_tcp_option(socket, name, *(const int *)value);
    if (level == SOL_SOCKET && (name == SO_RCVTIMEO || name == SO_SNDTIMEO)) {
        const struct timeval *time = value;
        if (length < sizeof *time) return fail(EINVAL);
        uint64_t *timeout = name == SO_RCVTIMEO ? &socket->read_timeout : &socket->write_timeout;
        *timeout = time->tv_sec * 1000000 + time->tv_usec;
    }
    return 0;
}

EXPORT int getsockopt(int fd, int level, int name, void *value, socklen_t *length) {
    struct socket *socket = socket_of(fd);
    if (!socket) return REAL(getsockopt)(fd, level, name, value, length);
    if (level != SOL_SOCKET || name != SO_ERROR) return fail(ENOPROTOOPT);
    if (*length < sizeof(int)) return fail(EINVAL);
    *(int *)value = take_error(socket);
    *length = sizeof(int);
    return 0;
}
