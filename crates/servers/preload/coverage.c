/* Writes the counters of a gcov build. libgcov only does so in exit(3), but most servers are killed,
 * some crash, and their children call _exit. */

#include "preload.h"
#include <fcntl.h>
#include <link.h>
#include <signal.h>
#include <sys/mman.h>

/* libgcov's destructor, which adds the counters to the .gcda files under a file lock. */
static void (*gcov_exit)(void);

/* Returns the value of a symbol in an ELF file's full symbol table, or zero if it is missing. */
static Elf64_Addr find_symbol(const char *file, const char *name) {
    const Elf64_Ehdr *header = (const void *)file;
    const Elf64_Shdr *sections = (const void *)(file + header->e_shoff);

    for (const Elf64_Shdr *table = sections; table < sections + header->e_shnum; table++) {
        if (table->sh_type != SHT_SYMTAB) continue;

        const Elf64_Sym *symbols = (const void *)(file + table->sh_offset);
        const char *names = file + sections[table->sh_link].sh_offset;
        for (size_t i = 0; i < table->sh_size / sizeof *symbols; i++) {
            if (strcmp(names + symbols[i].st_name, name) == 0) return symbols[i].st_value;
        }
    }
    return 0;
}

/* Like dlsym, for a function that the executable does not export. */
static void *find_hidden_function(const char *name) {
    int fd = open("/proc/self/exe", O_RDONLY);
    if (fd < 0) return NULL;
    size_t size = lseek(fd, 0, SEEK_END);
    char *file = mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
    close(fd);
    if (file == MAP_FAILED) return NULL;

    Elf64_Addr offset = find_symbol(file, name);
    munmap(file, size);
    if (!offset) return NULL;
    return (void *)(_r_debug.r_map->l_addr + offset);
}

/* Call this only when the process is about to end, because later counts are not written. */
void write_coverage(void) {
    void (*write_counters)(void) = gcov_exit;
    if (!write_counters || is_dry_run) return;
    gcov_exit = NULL;

    /* Without a task, libgcov's calls take no virtual time and let no other task run. */
    struct task *task = self;
    self = NULL;
    has_ended = true;
    write_counters();
    self = task;
}

static bool is_fatal(int signal) {
    return signal == SIGSEGV || signal == SIGBUS || signal == SIGFPE || signal == SIGILL ||
           signal == SIGABRT || signal == SIGTERM;
}

static void write_coverage_and_die(int signal) {
    write_coverage();
    raise(signal);
}

static const struct sigaction fatal_action = {
    .sa_handler = write_coverage_and_die,
    .sa_flags = SA_RESETHAND | SA_NODEFER,
};

/* After its crash report, a server restores the default action and raises the signal again. */
EXPORT int sigaction(int signal, const struct sigaction *action, struct sigaction *previous) {
    bool is_default = action && action->sa_handler == SIG_DFL;
    if (gcov_exit && is_default && is_fatal(signal)) action = &fatal_action;
    return REAL(sigaction)(signal, action, previous);
}

/* Returns true if the server has counters to write. */
bool prepare_coverage(void) {
    /* Servers are linked with -rdynamic, which exports only this symbol of libgcov. */
    if (!dlsym(RTLD_DEFAULT, "__gcov_master")) return false;
    gcov_exit = find_hidden_function("__gcov_exit");
    if (!gcov_exit) return false;

    for (int signal = 1; signal < NSIG; signal++) {
        if (!is_fatal(signal)) continue;
        struct sigaction current;
        sigaction(signal, NULL, &current);
        if (current.sa_handler == SIG_DFL) sigaction(signal, &fatal_action, NULL);
    }

    /* A sanitizer ends the process with a direct system call. */
    void (*on_death)(void (*)(void)) = dlsym(RTLD_DEFAULT, "__sanitizer_set_death_callback");
    if (on_death) on_death(write_coverage);
    return true;
}
