/* Decides whether this process is the server, and if so connects it to the driver. */

#include "preload.h"
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>

struct node *node;
__thread struct task *self;
__thread bool has_ended;

/* Makes socket(2) fail where a call bypasses the replacements, as libc's resolver and syslog do.
 * This guards against accidents. It is not a sandbox, and the kernel may not support it. */
static void forbid_real_sockets(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_socket, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EACCES),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0) {
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program);
    }
}

static struct output *map_output(void) {
    const char *path = getenv("SIM_OUTPUT");
    int fd = path ? open(path, O_RDWR) : -1;
    if (fd < 0 || ftruncate(fd, sizeof *output) < 0) return MAP_FAILED;
    void *mapping = mmap(NULL, sizeof *output, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    return mapping;
}

/* A wrapper script and its helpers load this library too. The server is the process whose first
 * argument is the one that the driver passed, because a shell has the script in that position. */
__attribute__((constructor)) static void start(int argc, char **argv) {
    const char *expected = getenv("SIM_FIRST_ARGUMENT");
    if (!expected) return;
    /* This also covers a server that a wrapper starts with other arguments or variables. */
    forbid_real_sockets();
    setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    if (argc < 2 || strcmp(argv[1], expected) != 0) return;
#ifdef __x86_64__
    /* The stack protector's random value appears in crash reports. No caller checks it. */
    __asm__ volatile("movq %0, %%fs:0x28" ::"r"(0x5eedc0ffee5eed00));
#endif

    /* The driver passes one pipe of the channel as standard input, and the other by name. */
    const char *replies = getenv("SIM_REPLIES");
    struct stat input;
    if (!replies || fstat(STDIN_FILENO, &input) < 0 || !S_ISFIFO(input.st_mode)) return;
    from_driver = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 3);
    to_driver = open(replies, O_WRONLY | O_CLOEXEC);
    close(STDIN_FILENO);
    int flags = MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE;
    node = mmap(NULL, sizeof *node, PROT_READ | PROT_WRITE, flags, -1, 0);
    output = map_output();
    bool is_mapped = node != MAP_FAILED && output != MAP_FAILED;
    bool is_connected = from_driver >= 0 && to_driver >= 0;
    if (!is_connected || !is_mapped || open("/dev/null", O_RDONLY) != STDIN_FILENO) {
        perror("cannot initialise the preloaded library");
        _exit(127);
    }
    prepare_resources();
    prepare_sanitizers();
    bool has_coverage = prepare_coverage();
    struct task *task = new_task(0);
    task->thread = pthread_self();
    node->processes[0] = (struct process){PROCESS_LIVE, .real_pid = getpid(), .main = task};
    self = task;
    emit(HELLO, 0, node->processes[0].real_pid, has_coverage);
    exchange(0);
}

/* Adds this library back if a wrapper script has set LD_PRELOAD for its own purposes. */
EXPORT int execve(const char *path, char *const argv[], char *const envp[]) {
    static const char name[] = "LD_PRELOAD=";
    if (self) unsupported("execve");
    Dl_info library;
    if (!envp || !dladdr(&node, &library)) return syscall(SYS_execve, path, argv, envp);

    size_t count = 0, kept = 0;
    while (envp[count]) count++;
    /* Shells call this after vfork, so it must not allocate. */
    char *variables[count + 2], preload[2 * PATH_MAX];
    const char *others = "";
    for (size_t i = 0; i < count; i++) {
        if (strncmp(envp[i], name, sizeof name - 1) == 0) others = envp[i] + sizeof name - 1;
        else variables[kept++] = envp[i];
    }
    const char *own = strstr(others, library.dli_fname) ? "" : library.dli_fname;
    size_t length = snprintf(preload, sizeof preload, "%s%s:%s", name, own, others);
    if (length >= sizeof preload) return fail(E2BIG);
    variables[kept++] = preload;
    variables[kept] = NULL;
    return syscall(SYS_execve, path, argv, variables);
}
