/* TCP sockets over IPv4. Each is backed by an eventfd, which only reserves the descriptor number
 * and holds O_NONBLOCK. The library allocates even socket IDs, and the driver allocates odd IDs for
 * incoming connections. */

#include "preload.h"
#include <arpa/inet.h>
#include <netdb.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

/* The descriptor table is private to the process, so fork copies it. */
static struct socket *by_fd[MAX_FDS];
static int fd_limit;

struct socket *socket_of(int fd) { return self && fd >= 0 && fd < fd_limit ? by_fd[fd] : NULL; }

int descriptor_of(const struct socket *socket) {
    for (int fd = 0; fd < fd_limit; fd++) {
        if (by_fd[fd] == socket) return fd;
    }
    return -1;
}

uint32_t id_of(const struct socket *socket) { return socket - node->sockets; }

static int attach(int fd, struct socket *socket) {
    if (fd < 0) return checked(fd);
    if (fd >= MAX_FDS) unsupported("more than 16384 open files");
    if (fd >= fd_limit) fd_limit = fd + 1;
    by_fd[fd] = socket;
    socket->holders |= 1u << self->process;
    return fd;
}

static int new_descriptor(int flags) { return eventfd(0, flags & (SOCK_NONBLOCK | SOCK_CLOEXEC)); }

static void release(struct socket *socket, int process) {
    socket->holders &= ~(1u << process);
    if (socket->holders) return;
    for (int id = 1; socket->backlog && id < MAX_SOCKETS; id += 2) {
        struct socket *queued = &node->sockets[id];
        if (queued->state != QUEUED || queued->listener != id_of(socket)) continue;
        socket->backlog--;
        release(queued, process);
    }
    socket->state = UNUSED;
    emit(CLOSE, id_of(socket), 0, 0);
}

void socket_forget(int fd) {
    struct socket *socket = socket_of(fd);
    if (!socket) return;
    by_fd[fd] = NULL;
    epoll_forget(fd);
    for (int other = 0; other < fd_limit; other++) {
        if (by_fd[other] == socket) return;
    }
    release(socket, self->process);
}

void sockets_inherit(int process) {
    for (int fd = 0; fd < fd_limit; fd++) {
        if (by_fd[fd]) by_fd[fd]->holders |= 1u << process;
    }
}

void sockets_release(int process) {
    for (int id = 0; id < MAX_SOCKETS; id++) {
        if (node->sockets[id].holders & 1u << process) release(&node->sockets[id], process);
    }
}

void socket_event(const struct record *record) {
    struct socket *socket = &node->sockets[record->socket];
    if (record->kind == ACCEPTED) {
        struct socket *listener = &node->sockets[record->b];
        *socket = (struct socket){QUEUED, .peer = record->a, .listener = record->b};
        socket->local = (uint64_t)node->ip << 16 | (uint16_t)listener->local;
        socket->position = ++node->accepted;
        listener->backlog++;
        mark_ready(listener);
    } else if (record->kind == CONNECTED) {
        socket->state = OPEN, socket->local = record->a;
        mark_ready(socket);
    } else if (record->kind == DRAINED) {
        socket->in_flight -= record->a;
    } else {
        socket->error = record->a;
        /* A connection that ends before it is accepted stays in the queue. */
        if (socket->state == QUEUED) socket->ended_in_queue = true;
        else socket->state = FINISHED;
        mark_ready(socket);
    }
    wake_io();
}

short socket_events(const struct socket *socket) {
    switch (socket->state) {
    case LISTENING: return socket->backlog ? POLLIN : 0;
    case OPEN:
        return (socket->in_flight < SEND_BUFFER ? POLLOUT : 0) | (socket->length ? POLLIN : 0);
    case FINISHED: return POLLIN | POLLOUT | POLLRDHUP | (socket->error ? POLLERR | POLLHUP : 0);
    case FRESH: return POLLOUT | POLLHUP;
    default: return 0;
    }
}

int take_error(struct socket *socket) {
    int error = socket->error;
    socket->error = 0;
    return error;
}

/* Waits for an event if the call may block. Returns false with errno set if it did not occur. */
static bool await_event(int fd, short event, int flags) {
    struct socket *socket = by_fd[fd];
    if (socket_events(socket) & (event | POLLHUP)) return true;
    errno = EAGAIN;
    if (flags & MSG_DONTWAIT || !is_blocking(fd)) return false;
    uint64_t timeout = event == POLLIN ? socket->read_timeout : socket->write_timeout;
    return wait_for_fd(fd, event, timeout ? node->now + timeout : NEVER);
}

ssize_t socket_read(int fd, void *bytes, size_t length, int flags) {
    struct socket *socket = by_fd[fd];
    if (flags & ~(MSG_DONTWAIT | MSG_PEEK)) unsupported("these flags for recv");
    if (socket->state == FRESH || socket->state == LISTENING) return fail(ENOTCONN);
    if (!await_event(fd, POLLIN, flags)) return -1;
    if (!socket->length) return socket->error ? fail(take_error(socket)) : 0;
    if (length > socket->length) length = socket->length;
    memcpy(bytes, node->buffers[id_of(socket)] + socket->start, length);
    if (flags & MSG_PEEK) return length;
    socket->start += length, socket->length -= length;
    emit(CONSUMED, id_of(socket), length, 0);
    return length;
}

ssize_t socket_write(int fd, const void *bytes, size_t length, int flags) {
    struct socket *socket = by_fd[fd];
    if (socket->state == FRESH || socket->state == LISTENING) return fail(ENOTCONN);
    tick();
    size_t done = 0;
    while (done < length) {
        if (!await_event(fd, POLLOUT, flags)) return done ? (ssize_t)done : -1;
        if (socket->error) return done ? (ssize_t)done : fail(take_error(socket));
        if (socket->state == FINISHED) {
            /* The first write after a FIN succeeds, and the peer replies with a reset. */
            socket->error = EPIPE;
            return length;
        }
        size_t count = length - done < WINDOW ? length - done : WINDOW;
        socket->in_flight += count;
        emit_bytes(SEND, id_of(socket), (const char *)bytes + done, count);
        done += count;
    }
    return done;
}

static bool read_address(const struct sockaddr *address, socklen_t length, uint64_t *packed) {
    const struct sockaddr_in *in = (const void *)address;
    if (length < sizeof *in || in->sin_family != AF_INET) return false;
    *packed = (uint64_t)ntohl(in->sin_addr.s_addr) << 16 | ntohs(in->sin_port);
    return true;
}

static int write_address(uint64_t packed, struct sockaddr *address, socklen_t *length) {
    if (!address) return 0;
    struct sockaddr_in in = {.sin_family = AF_INET, .sin_port = htons(packed)};
    in.sin_addr.s_addr = htonl(packed >> 16);
    memcpy(address, &in, *length < sizeof in ? *length : sizeof in);
    *length = sizeof in;
    return 0;
}

EXPORT int socket(int domain, int type, int protocol) {
    if (!self) return REAL(socket)(domain, type, protocol);
    if (domain != AF_INET) return fail(EAFNOSUPPORT);
    if ((type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) != SOCK_STREAM) return fail(EPROTONOSUPPORT);
    int id = 0;
    while (id < MAX_SOCKETS && node->sockets[id].state != UNUSED) id += 2;
    if (id == MAX_SOCKETS) return fail(ENFILE);
    int fd = new_descriptor(type);
    if (fd >= 0) node->sockets[id] = (struct socket){.state = FRESH};
    return attach(fd, &node->sockets[id]);
}

EXPORT int dup(int fd) {
    struct socket *socket = socket_of(fd);
    return socket ? attach(REAL(dup)(fd), socket) : REAL(dup)(fd);
}

EXPORT int dup2(int fd, int target) {
    struct socket *socket = socket_of(fd);
    int result = REAL(dup2)(fd, target);
    if (result < 0 || fd == target) return result;
    socket_forget(target);
    return socket ? attach(target, socket) : target;
}

EXPORT int bind(int fd, const struct sockaddr *address, socklen_t length) {
    struct socket *socket = socket_of(fd);
    if (!socket) return REAL(bind)(fd, address, length);
    uint64_t local;
    if (!read_address(address, length, &local)) return fail(EAFNOSUPPORT);
    if (local >> 16 != INADDR_ANY && local >> 16 != node->ip) return fail(EADDRNOTAVAIL);
    socket->local = local;
    return 0;
}

EXPORT int listen(int fd, int backlog) {
    struct socket *socket = socket_of(fd);
    if (!socket) return REAL(listen)(fd, backlog);
    if (socket->state != FRESH) return socket->state == LISTENING ? 0 : fail(EINVAL);
    uint16_t port = socket->local;
    if (!port) unsupported("listening on an ephemeral port");
    for (int id = 0; id < MAX_SOCKETS; id += 2) {
        const struct socket *other = &node->sockets[id];
        if (other->state == LISTENING && (uint16_t)other->local == port) return fail(EADDRINUSE);
    }
    socket->state = LISTENING;
    emit(LISTEN, id_of(socket), port, 0);
    report_clock(); /* A server has chosen its clock by now. */
    return 0;
}

EXPORT int accept4(int fd, struct sockaddr *address, socklen_t *length, int flags) {
    struct socket *listener = socket_of(fd), *first = NULL;
    if (!listener) return REAL(accept4)(fd, address, length, flags);
    if (listener->state != LISTENING) return fail(EINVAL);
    if (!await_event(fd, POLLIN, 0)) return -1;
    for (uint32_t id = 1, seen = 0; seen < listener->backlog; id += 2) {
        struct socket *queued = &node->sockets[id];
        if (queued->state != QUEUED || queued->listener != id_of(listener)) continue;
        if (!first || queued->position < first->position) first = queued;
        seen++;
    }
    int accepted = attach(new_descriptor(flags), first);
    if (accepted < 0) return -1;
    listener->backlog--;
    first->state = first->ended_in_queue ? FINISHED : OPEN;
    write_address(first->peer, address, length);
    return accepted;
}

EXPORT int accept(int fd, struct sockaddr *address, socklen_t *length) {
    return accept4(fd, address, length, 0);
}

EXPORT int connect(int fd, const struct sockaddr *address, socklen_t length) {
    struct socket *socket = socket_of(fd);
    if (!socket) return REAL(connect)(fd, address, length);
    if (socket->error) return fail(take_error(socket));
    if (socket->state != FRESH) return fail(socket->state == CONNECTING ? EALREADY : EISCONN);
    if (!read_address(address, length, &socket->peer)) return fail(EAFNOSUPPORT);
    socket->state = CONNECTING;
    emit(CONNECT, id_of(socket), socket->peer, 0);
    if (socket->has_no_delay) emit(NO_DELAY, id_of(socket), 0, 0);
    if (!is_blocking(fd)) return fail(EINPROGRESS);
    if (!wait_for_fd(fd, POLLOUT, NEVER)) return -1;
    return socket->error ? fail(take_error(socket)) : 0;
}

EXPORT int shutdown(int fd, int how) {
    struct socket *socket = socket_of(fd);
    if (!socket) return REAL(shutdown)(fd, how);
    if (how != SHUT_RDWR) unsupported("half-closing a socket");
    if (socket->state != OPEN && socket->state != CONNECTING) return fail(ENOTCONN);
    socket->state = FINISHED;
    wake_io();
    emit(SHUTDOWN, id_of(socket), 0, 0);
    return 0;
}

EXPORT int getsockname(int fd, struct sockaddr *address, socklen_t *length) {
    struct socket *socket = socket_of(fd);
    if (!socket) return REAL(getsockname)(fd, address, length);
    return write_address(socket->local, address, length);
}

EXPORT int getpeername(int fd, struct sockaddr *address, socklen_t *length) {
    struct socket *socket = socket_of(fd);
    if (!socket) return REAL(getpeername)(fd, address, length);
    bool is_connected = socket->state == OPEN || (socket->state == FINISHED && !socket->error);
    return is_connected ? write_address(socket->peer, address, length) : fail(ENOTCONN);
}

/* Resolves only numeric addresses and localhost, so that no query leaves the process. */
EXPORT int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                       struct addrinfo **result) {
    if (!self) return REAL(getaddrinfo)(host, service, hints, result);
    struct addrinfo numeric = hints ? *hints : (struct addrinfo){0};
    bool may_resolve = !(numeric.ai_flags & AI_NUMERICHOST);
    if (may_resolve && host && strcmp(host, "localhost") == 0) host = "127.0.0.1";
    numeric.ai_flags = (numeric.ai_flags | AI_NUMERICHOST) & ~AI_ADDRCONFIG;
    if (numeric.ai_family == AF_UNSPEC && !host) numeric.ai_family = AF_INET;
    return REAL(getaddrinfo)(host, service, &numeric, result);
}
