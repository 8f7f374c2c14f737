// What the programs of this folder have in place of a C library: an entry point and system calls, for x86_64 and aarch64.
// The headers of the C library supply only constants.

#pragma once

#include <errno.h>
#include <stddef.h>
#include <sys/syscall.h>

// Each program defines this function. Both lists end with NULL. The result is the exit code.
static int run(char **arguments, char **environment);

// Returns the result of the system call, or the negated errno.
static inline long system_call(long number, long a, long b, long c, long d, long e) {
#if defined(__x86_64__)
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = e;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8) : "rcx", "r11", "memory");
    return number;
#elif defined(__aarch64__)
    register long x8 __asm__("x8") = number;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d;
    register long x4 __asm__("x4") = e;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4) : "memory");
    return x0;
#else
#error "Bosun's node agent runs only on x86_64 and aarch64"
#endif
}

// SYSCALL(kill, pid, signal) calls kill(2). It takes up to five arguments, and passes 0 for those that are left out.
#define SYSCALL(...) SYSCALL_PADDED(__VA_ARGS__, 0, 0, 0, 0, 0, 0)
#define SYSCALL_PADDED(name, a, b, c, d, e, ...) \
    system_call(SYS_##name, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e))

// The kernel starts a program at _start. The stack then holds the number of arguments, the arguments, NULL, and the
// environment (System V ABI, "Process Initialization").
#if defined(__x86_64__)
__asm__(".text; .globl _start; _start: mov %rsp, %rdi; call start");
#elif defined(__aarch64__)
__asm__(".text; .globl _start; _start: mov x0, sp; bl start");
#endif

__attribute__((used)) void start(long *stack) {
    char **arguments = (char **)(stack + 1);
    SYSCALL(exit, run(arguments, arguments + stack[0] + 1));
}

// Returns the number of bytes written, or the negated errno.
static inline long print(long file, const char *text) {
    size_t length = 0;
    while (text[length] != '\0') {
        length++;
    }
    return SYSCALL(write, file, text, length);
}

// Returns the rest of `text` behind `prefix`, or NULL if `text` does not begin with `prefix`.
static inline const char *strip_prefix(const char *text, const char *prefix) {
    for (; *prefix != '\0'; prefix++, text++) {
        if (*text != *prefix) {
            return NULL;
        }
    }
    return text;
}

// Returns the value of the variable that begins with `prefix`, or NULL.
static inline const char *variable(char **environment, const char *prefix) {
    const char *value = NULL;
    for (; value == NULL && *environment != NULL; environment++) {
        value = strip_prefix(*environment, prefix);
    }
    return value;
}
