// Joins control groups, and then executes a program. node-agent/src/linux/join_program.rs starts it with the arguments of a
// shell that would do the same:
//
//   /bin/sh -c SCRIPT sh CGROUP_PROCS_FILE... -- PROGRAM ARGUMENT...
//
// After any failure it executes that shell. The shell reports the error, or runs a script that names no interpreter.

#include <fcntl.h>

#include "runtime.h"

enum { FIRST_FILE = 4, EXIT_FAILED = 125 };

// Returns a negated errno if it fails.
static long join(const char *path) {
    long file = SYSCALL(openat, AT_FDCWD, path, O_WRONLY | O_CLOEXEC);
    // 0 stands for the process that writes (cgroups(7)).
    return file < 0 ? file : print(file, "0");
}

static int run(char **arguments, char **environment) {
    char **next = arguments + FIRST_FILE;
    while (!strip_prefix(*next, "--") && join(*next) >= 0) {
        next++;
    }
    if (strip_prefix(*next, "--")) {
        SYSCALL(execve, next[1], next + 1, environment);
    }
    SYSCALL(execve, "/bin/sh", arguments, environment);
    return EXIT_FAILED;
}
