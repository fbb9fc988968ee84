/* The connection to the driver. Output is batched until the node has nothing left to run, so a
 * turn costs one write and one read, however many sockets it uses. Only process 0 has the channel:
 * the driver relies on end-of-file to detect that the server has exited. */

#include "preload.h"
#include <signal.h>
#include <sys/prctl.h>

int from_driver = -1, to_driver = -1;
struct output *output;

static _Noreturn void driver_is_gone(void) {
    for (;;) syscall(SYS_exit_group, 127);
}

void flush_output(void) {
    for (size_t done = 0; done < output->length;) {
        long count = syscall(SYS_write, to_driver, output->bytes + done, output->length - done);
        if (count > 0) done += count;
        else if (errno != EINTR) driver_is_gone();
    }
    output->length = 0;
}

/* Appends a record with a payload of at most WINDOW bytes. The record is queued before any other
 * task can run, so records are in the order of the state changes that they describe. */
static void append(struct record record, const void *bytes, size_t length) {
    char *end = output->bytes + output->length;
    memcpy(end, &record, sizeof record);
    if (length) memcpy(end + sizeof record, bytes, length);
    output->length += sizeof record + length;
    if (output->length <= OUTPUT_SIZE / 2) return;
    if (self->process == 0) flush_output();
    else yield(); /* The scheduler flushes on behalf of a child. */
}

void emit(enum record_kind kind, uint32_t socket, uint64_t a, uint64_t b) {
    append((struct record){kind, socket, a, b}, NULL, 0);
}

void emit_bytes(enum record_kind kind, uint32_t socket, const void *bytes, size_t length) {
    append((struct record){kind, socket, length, 0}, bytes, length);
}

static void receive(void *into, size_t length) {
    static char input[WINDOW];
    static size_t start, end;
    while (length) {
        if (start == end) {
            long count = syscall(SYS_read, from_driver, input, sizeof input);
            if (count < 0 && errno == EINTR) continue;
            if (count <= 0) driver_is_gone();
            start = 0, end = count;
        }
        size_t count = length < end - start ? length : end - start;
        into = mempcpy(into, input + start, count);
        start += count, length -= count;
    }
}

/* The driver respects the bounds, but a stray write of the server can corrupt the node's state. */
static void require_bound(bool is_within) {
    if (is_within) return;
    emit(CORRUPTED, 0, 0, 0);
    flush_output();
    driver_is_gone();
}

static void receive_data(uint32_t id, size_t length) {
    require_bound(id < MAX_SOCKETS);
    struct socket *socket = &node->sockets[id];
    require_bound((uint64_t)socket->start + socket->length <= WINDOW);
    require_bound(length <= WINDOW - socket->length);

    memmove(node->buffers[id], node->buffers[id] + socket->start, socket->length);
    socket->start = 0;
    receive(node->buffers[id] + socket->length, length);
    socket->length += length;
    mark_ready(socket);
    wake_io();
}

/* Ends the node's turn. Returns at the deadline, or earlier if the driver has events for it. */
void exchange(uint64_t deadline) {
    static const char stray[] = "a thread that was not created with pthread_create";
    if (node->has_stray_thread) emit_bytes(UNSUPPORTED, 0, stray, sizeof stray - 1);
    if (event_loop.polls) emit(EVENT_LOOP, 0, event_loop.is_waiting, event_loop.polls);
    emit(WAIT, 0, deadline, node->now);
    flush_output();
    for (;;) {
        struct record record;
        receive(&record, sizeof record);
        switch (record.kind) {
        case START:
            node->processes[0].pid = node->last_pid = record.socket;
            node->random = record.a;
            node->ip = record.b;
            break;
        case SIGNAL:
            if (record.a == SIGCONT) node->resumptions++, wake_io();
            else node->processes[0].signals |= 1ULL << (record.a - 1);
            break;
        case DATA: receive_data(record.socket, record.a); break;
        case SYNC_TIME: node->sync_time = record.a; break;
        /* Yama otherwise only lets a process's ancestors attach to it. */
        case DEBUGGER: prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY, 0, 0, 0); break;
        case DRY_RUN:
            require_bound(record.socket < MAX_SOCKETS && record.a <= DRY_RUN_BYTES);
            node->dry_run.commands_length = record.a;
            receive(node->dry_run.commands, record.a);
            dry_run(record.socket);
            if (is_dry_run) return;
            break;
        case QUIT: _exit(0);
        case RESUME:
            node->now = record.a;
            node->turn_ends = node->now + MAX_DRIFT;
            node->is_observed = record.socket;
            node->wall_offset = record.b;
            return;
        default: socket_event(&record);
        }
    }
}

/* Ends the run with an error, because continuing would give a wrong or unrepeatable result. */
void unsupported(const char *what) {
    emit_bytes(UNSUPPORTED, 0, what, strlen(what));
    if (self->process == 0) flush_output();
    for (;;) wait_on(NULL, NEVER);
}
