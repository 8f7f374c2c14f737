// Preloaded by record_order.py, on x86-64. Sets a breakpoint at each address in the file $HOME/functions. The first call of a function
// removes its breakpoint, and appends its address to $HOME/SUBCOMMAND.calls. Addresses are offsets from the program's start.

#define _GNU_SOURCE
#include <elf.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <unistd.h>

enum { BREAKPOINT = 0xcc, PAGE_BYTES = 4096, PROGRAM_BYTES_MAX = 1 << 28 };

static unsigned char *program, original[PROGRAM_BYTES_MAX];
static int calls;

static void on_breakpoint(int number, siginfo_t *info, void *context) {
    long address = --((ucontext_t *)context)->uc_mcontext.gregs[REG_RIP] - (long)program;
    program[address] = original[address];
    if (write(calls, &address, sizeof address) < 0) {
        abort();
    }
}

// glibc passes the arguments of main to constructors.
__attribute__((constructor)) static void set_breakpoints(int count, char **arguments) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%s.calls", getenv("HOME"), arguments[1]);
    calls = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    snprintf(path, sizeof path, "%s/functions", getenv("HOME"));
    FILE *functions = fopen(path, "r");
    if (functions == NULL) {
        abort();
    }
    program = (unsigned char *)getauxval(AT_PHDR) - sizeof(Elf64_Ehdr);
    sigaction(SIGTRAP, &(struct sigaction){.sa_sigaction = on_breakpoint, .sa_flags = SA_SIGINFO}, NULL);
    for (long address; fscanf(functions, "%ld", &address) == 1;) {
        mprotect(program + address - address % PAGE_BYTES, PAGE_BYTES, PROT_READ | PROT_WRITE | PROT_EXEC);
        original[address] = program[address];
        program[address] = BREAKPOINT;
    }
    fclose(functions);
}
