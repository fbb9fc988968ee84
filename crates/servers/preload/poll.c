/* poll, select and epoll over a mix of simulated sockets and real descriptors. Real descriptors,
 * such as pipes, only change when a task of this node uses them, so they are checked without
 * blocking and checked again after `wake_io`. */

#include "preload.h"
#include <fcntl.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/select.h>

/* The epoll registrations of simulated sockets, indexed by descriptor. */
static struct interest {
    bool is_set;
    int epoll;
    struct epoll_event event;
} interests[MAX_FDS];
static int interest_limit;
/* The registrations of real descriptors, one of which may be another epoll set. Valkey 9.2 keeps
 * its bus and replication links in such a nested set. */
static struct interest real_interests[MAX_FDS];

struct event_loop event_loop;

bool is_blocking(int fd) { return !(fcntl(fd, F_GETFL) & O_NONBLOCK); }

static uint64_t deadline_in(int millis) { return millis < 0 ? NEVER : node->now + millis * 1000LL; }

static int poll_until(struct pollfd *fds, nfds_t count, uint64_t deadline) {
    for (;;) {
        int ready = 0;
        for (struct pollfd *it = fds; it < fds + count; it++) {
            struct socket *socket = socket_of(it->fd);
            if (socket) it->revents = socket_events(socket) & (it->events | POLLERR | POLLHUP);
            else if (REAL(poll)(it, 1, 0) < 0) return -1;
            ready += it->revents != 0;
        }
        if (ready || node->now >= deadline) return ready;
        if (!wait_on(IO, deadline)) return fail(EINTR);
    }
}

/* Returns false, with errno set to EAGAIN or EINTR, if the descriptor did not become ready. */
bool wait_for_fd(int fd, short events, uint64_t deadline) {
    int ready = poll_until(&(struct pollfd){fd, events, 0}, 1, deadline);
    if (ready == 0) errno = EAGAIN;
    return ready > 0;
}

EXPORT int poll(struct pollfd *fds, nfds_t count, int timeout) {
    if (!self) return REAL(poll)(fds, count, timeout);
    sched_yield();
    return poll_until(fds, count, deadline_in(timeout));
}

EXPORT int __poll_chk(struct pollfd *fds, nfds_t count, int timeout, size_t size) {
    if (size / sizeof *fds < count) __builtin_trap();
    return poll(fds, count, timeout);
}

EXPORT int select(int limit, fd_set *reads, fd_set *writes, fd_set *errors, struct timeval *time) {
    if (!self) return REAL(select)(limit, reads, writes, errors, time);
    if (limit < 0 || limit > FD_SETSIZE) return fail(EINVAL);
    fd_set *sets[] = {reads, writes, errors};
    const short events[] = {POLLIN, POLLOUT, POLLPRI};
    const short results[] = {POLLIN | POLLHUP | POLLERR, POLLOUT | POLLERR, POLLPRI};
    struct pollfd fds[FD_SETSIZE];
    int count = 0, ready = 0;
    for (int fd = 0; fd < limit; fd++) {
        fds[count] = (struct pollfd){.fd = fd};
        for (int i = 0; i < 3; i++) {
            if (sets[i] && FD_ISSET(fd, sets[i])) fds[count].events |= events[i];
        }
        count += fds[count].events != 0;
    }
    sched_yield();
    uint64_t deadline = time ? node->now + time->tv_sec * 1000000 + time->tv_usec : NEVER;
    if (poll_until(fds, count, deadline) < 0) return -1;
    for (struct pollfd *it = fds; it < fds + count; it++) {
        if (it->revents & POLLNVAL) return fail(EBADF);
        for (int i = 0; i < 3; i++) {
            if (!(it->events & events[i])) continue;
            if (it->revents & results[i]) ready++;
            else FD_CLR(it->fd, sets[i]);
        }
    }
    return ready;
}

void epoll_forget(int fd) { interests[fd].is_set = false; }

/* Appends the socket to epoll's ready list, unless it is there already. The order matters because
 * two peers have two links, and the packet that is read last decides the sender's role. */
void mark_ready(struct socket *socket) {
    if (!socket->ready_rank) socket->ready_rank = ++node->last_ready_rank;
}

/* The EPOLL constants have the same values as the POLL constants. */
static uint32_t pending_events(int fd) {
    return socket_events(socket_of(fd)) & (interests[fd].event.events | POLLERR | POLLHUP);
}

static int register_real(int epoll, int operation, int fd, struct epoll_event *event) {
    int result = REAL(epoll_ctl)(epoll, operation, fd, event);
    if (result < 0 || fd >= MAX_FDS) return result;
    if (operation == EPOLL_CTL_DEL) real_interests[fd].is_set = false;
    else real_interests[fd] = (struct interest){true, epoll, *event};
    return result;
}

static bool is_nested(int epoll) {
    return epoll >= 0 && epoll < MAX_FDS && real_interests[epoll].is_set;
}

EXPORT int epoll_ctl(int epoll, int operation, int fd, struct epoll_event *event) {
    if (!socket_of(fd)) return register_real(epoll, operation, fd, event);
    struct interest *interest = &interests[fd];
    if (interest->is_set && interest->epoll != epoll) unsupported("a socket in two epoll sets");
    if (interest->is_set == (operation == EPOLL_CTL_ADD)) {
        return fail(interest->is_set ? EEXIST : ENOENT);
    }
    if (operation == EPOLL_CTL_DEL) {
        interest->is_set = false;
        return 0;
    }
    if (event->events & (EPOLLET | EPOLLONESHOT)) unsupported("edge-triggered or one-shot epoll");
    *interest = (struct interest){true, epoll, *event};
    if (operation == EPOLL_CTL_ADD) socket_of(fd)->ready_rank = 0;
    if (pending_events(fd)) mark_ready(socket_of(fd));
    if (fd >= interest_limit) interest_limit = fd + 1;
    wake_io();
    return 0;
}

/* Stores the events of the simulated sockets in the order of the ready list, and returns their
 * number. As on Linux, a socket only leaves that list when a poll finds it without events. */
static int collect_events(int epoll, struct epoll_event *events, int capacity) {
    static uint64_t ranks[MAX_FDS];
    int count = 0;
    for (int fd = 0; fd < interest_limit && count < capacity; fd++) {
        const struct interest *it = &interests[fd];
        if (!it->is_set || it->epoll != epoll) continue;
        struct socket *socket = socket_of(fd);
        uint32_t found = pending_events(fd);
        if (!found) {
            socket->ready_rank = 0;
            continue;
        }

        mark_ready(socket);
        int at = count++;
        for (; at > 0 && ranks[at - 1] > socket->ready_rank; at--) {
            ranks[at] = ranks[at - 1];
            events[at] = events[at - 1];
        }
        ranks[at] = socket->ready_rank;
        events[at] = (struct epoll_event){found, it->event.data};
    }
    return count;
}

/* Appends each set in `epoll` that has a ready socket, because the kernel cannot see those. Returns
 * the new number of events. */
static int add_nested_sets(int epoll, struct epoll_event *events, int count, int capacity) {
    for (int fd = 0; fd < interest_limit && count < capacity; fd++) {
        const struct interest *it = &interests[fd];
        if (!it->is_set || !is_nested(it->epoll)) continue;
        const struct interest *set = &real_interests[it->epoll];
        if (set->epoll != epoll || !pending_events(fd)) continue;

        bool is_listed = false;
        for (int i = 0; i < count; i++) is_listed |= events[i].data.u64 == set->event.data.u64;
        if (!is_listed) events[count++] = (struct epoll_event){EPOLLIN, set->event.data};
    }
    return count;
}

static int ready_events(int epoll, struct epoll_event *events, int capacity) {
    int ready = REAL(epoll_wait)(epoll, events, capacity, 0);
    if (ready < 0) return -1;
    ready += collect_events(epoll, events + ready, capacity - ready);
    return add_nested_sets(epoll, events, ready, capacity);
}

static int dry_run_events(struct epoll_event *events) {
    events[0] = (struct epoll_event){EPOLLIN, interests[dry_run_poll()].event.data};
    return 1;
}

EXPORT int epoll_wait(int epoll, struct epoll_event *events, int capacity, int timeout) {
    if (is_dry_run) return is_nested(epoll) ? 0 : dry_run_events(events);
    if (!self) return REAL(epoll_wait)(epoll, events, capacity, timeout);

    /* The poll of a nested set is part of an iteration of the event loop, not another one. */
    if (is_nested(epoll) && timeout == 0) return ready_events(epoll, events, capacity);
    bool is_main = self == node->processes[0].main;
    if (is_main) event_loop.polls++;

    /* An event loop that always has work must not starve the other tasks. */
    tick();
    uint64_t deadline = deadline_in(timeout);
    if (!wait_on(NULL, node->now)) return fail(EINTR);
    for (;;) {
        int ready = ready_events(epoll, events, capacity);
        if (ready || node->now >= deadline) return ready;
        /* Linux interrupts this call after SIGSTOP and SIGCONT, but not poll or a sleep. A server
         * therefore runs its overdue timers before it reads the data that arrived meanwhile. */
        uint32_t resumptions = node->resumptions;
        if (is_main) event_loop.is_waiting = true;
        bool is_interrupted = !wait_on(IO, deadline);
        if (is_dry_run) return dry_run_events(events);
        if (is_interrupted || node->resumptions != resumptions) return fail(EINTR);
    }
}
