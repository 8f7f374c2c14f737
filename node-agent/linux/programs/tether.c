// Runs a command for one client, as the first process of its container. node-agent/runtime/src/process/tether.rs is the other side.
//
//   tether SOCKET PROGRAM ARGUMENT...
//
// The agent creates SOCKET when the client has come. The connection carries, in this order:
//
//   from the agent   One byte with the command's three standard streams. The command starts only then.
//   from the agent   INPUT_COMPLETE, if the input ends before the command.
//   to the agent     One byte with the command's exit code.
//   from the agent   OUTPUT_COMPLETE. As under ssh, background processes may write until then.
//
// If the connection ends earlier, the command is killed before its input ends.

#define _GNU_SOURCE

#include <fcntl.h>
#include <linux/limits.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>

#include "runtime.h"

enum { STDIN, STDOUT, STDERR, STREAMS };
enum { INPUT_COMPLETE, OUTPUT_COMPLETE };
// As in env(1) and in shells.
enum { EXIT_FAILED = 125, EXIT_NOT_EXECUTABLE, EXIT_NOT_FOUND, EXIT_SIGNALLED };
// The client has one minute to come.
enum { PAUSE_NS = 20 * 1000 * 1000, ATTEMPTS_MAX = 3000 };

// Signal sets of the kernel.
static const unsigned long ALL_SIGNALS = ~0UL, NO_SIGNALS = 0, STOP_SIGNALS = ~(1UL << (SIGCONT - 1));

// Prints `failure` and exits if `result` is a negated errno.
static long check(long result, const char *failure) {
    if (result < 0) {
        print(STDERR, "the command was not run, because ");
        print(STDERR, failure);
        print(STDERR, "\n");
        SYSCALL(exit, EXIT_FAILED);
    }
    return result;
}

// Returns the connection, or a negated errno.
static long connect_to_agent(const char *path) {
    // `path` may be too long for an address, so the address leads through the unused standard input.
    static const struct sockaddr_un address = {AF_UNIX, "/proc/self/fd/0"};
    static const struct timespec interval = {0, PAUSE_NS};
    long agent = check(SYSCALL(socket, AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC), "no socket can be created");
    for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        SYSCALL(close, STDIN);
        if (SYSCALL(openat, AT_FDCWD, path, O_PATH) == STDIN && SYSCALL(connect, agent, &address, sizeof address) == 0) {
            return agent;
        }
        long number = SYSCALL(rt_sigtimedwait, &STOP_SIGNALS, NULL, &interval, sizeof STOP_SIGNALS);
        if (number > 0) {
            SYSCALL(exit, EXIT_SIGNALLED + number);
        }
    }
    return -ETIMEDOUT;
}

// Returns the descriptors of the command's standard streams.
static const int *receive_streams(long agent) {
    static char byte;
    static struct iovec data = {&byte, 1};
    static _Alignas(struct cmsghdr) int control[CMSG_SPACE(STREAMS * sizeof(int)) / sizeof(int)];
    static struct msghdr message = {.msg_iov = &data, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control};
    int is_whole = SYSCALL(recvmsg, agent, &message, MSG_CMSG_CLOEXEC) == 1 && message.msg_controllen == sizeof control;
    check(is_whole ? 0 : -EPIPE, "its streams did not arrive");
    return control + CMSG_LEN(0) / sizeof(int);
}

// Returns the negated errno. Like execvp(3), gives a script without "#!" to the shell, and uses the word before `command` for that.
static long execute_file(char *file, char **command, char **environment) {
    long error = SYSCALL(execve, file, command, environment);
    if (error == -ENOEXEC) {
        char *name = command[0];
        command[-1] = "/bin/sh";
        command[0] = file;
        SYSCALL(execve, command[-1], command - 1, environment);
        command[0] = name;
    }
    return error;
}

// Searches PATH for the program, and executes it. Returns the negated errno.
static long execute(char **command, char **environment) {
    const char *path = variable(environment, "PATH=");
    for (const char *next = command[0]; *next != '\0'; next++) {
        path = *next == '/' ? NULL : path;
    }
    if (path == NULL) {
        return execute_file(command[0], command, environment);
    }
    long error = -ENOENT;
    do {
        // The kernel refuses a name that was cut, because it has PATH_MAX bytes.
        static char file[PATH_MAX + 2];
        size_t length = 0;
        for (; *path != ':' && *path != '\0'; path++) {
            if (length < PATH_MAX) {
                file[length++] = *path;
            }
        }
        if (length > 0) {
            file[length++] = '/';
        }
        for (const char *next = command[0]; *next != '\0' && length < PATH_MAX; next++) {
            file[length++] = *next;
        }
        file[length] = '\0';
        long result = execute_file(file, command, environment);
        error = result == -ENOENT || result == -ENOTDIR ? error : result;
    } while (*path++ != '\0');
    return error;
}

// Returns an exit code if the command cannot be executed.
static int become_command(const int *streams, char **command, char **environment) {
    SYSCALL(dup3, streams[STDOUT], STDOUT);
    SYSCALL(dup3, streams[STDERR], STDERR);
    SYSCALL(rt_sigprocmask, SIG_SETMASK, &NO_SIGNALS, NULL, sizeof NO_SIGNALS);
    int is_missing = execute(command, environment) == -ENOENT;
    print(STDERR, "command \"");
    print(STDERR, command[0]);
    print(STDERR, is_missing ? "\" was not found\n" : "\" cannot be executed\n");
    return is_missing ? EXIT_NOT_FOUND : EXIT_NOT_EXECUTABLE;
}

// Forwards signals and reaps orphans until the output ends or the client is lost. Returns the exit code.
static int supervise(long command, long agent, long signals, long input) {
    unsigned char code = 0;
    int has_ended = 0, is_stopping = 0;
    for (;;) {
        struct pollfd ready[] = {{(int)signals, POLLIN, 0}, {(int)agent, POLLIN, 0}};
        SYSCALL(ppoll, ready, 2);
        static struct signalfd_siginfo received;
        if (ready[0].revents != 0 && SYSCALL(read, signals, &received, sizeof received) > 0 && received.ssi_signo != SIGCHLD) {
            if (has_ended) {
                return EXIT_SIGNALLED + (int)received.ssi_signo;
            }
            is_stopping |= received.ssi_signo == SIGTERM;
            SYSCALL(kill, command, received.ssi_signo);
        }
        int status = 0;
        for (long ended; (ended = SYSCALL(wait4, -1, &status, WNOHANG)) > 0;) {
            if (ended == command && !has_ended) {
                has_ended = 1;
                code = (unsigned char)(WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_SIGNALLED + WTERMSIG(status));
                SYSCALL(sendto, agent, &code, 1, MSG_NOSIGNAL);
            }
        }
        if (has_ended && is_stopping) {
            return code;
        }
        if (ready[1].revents == 0) {
            continue;
        }
        char byte = 0;
        if (SYSCALL(read, agent, &byte, 1) != 1) {
            print(STDERR, "the command was killed, because the connection to `bosun run -i` ended\n");
            // Programs such as timeout(1) lead a process group of their own.
            if (!has_ended) {
                SYSCALL(kill, -command, SIGKILL);
            }
            // The container's process group or, for PID 1, all other processes of the container (kill(2)).
            SYSCALL(kill, -SYSCALL(getpid), SIGKILL);
            return EXIT_SIGNALLED + SIGKILL;
        }
        if (byte == OUTPUT_COMPLETE) {
            return code;
        }
        SYSCALL(close, input);
    }
}

static int run(char **arguments, char **environment) {
    if (arguments[1] == NULL || arguments[2] == NULL) {
        return (int)check(-EINVAL, "it is empty");
    }
    SYSCALL(rt_sigprocmask, SIG_BLOCK, &ALL_SIGNALS, NULL, sizeof ALL_SIGNALS);
    long signals = check(SYSCALL(signalfd4, -1, &ALL_SIGNALS, sizeof ALL_SIGNALS, SFD_CLOEXEC), "signals cannot be received");
    long agent = check(connect_to_agent(arguments[1]), "`bosun run -i` did not connect within a minute");
    const int *streams = receive_streams(agent);
    SYSCALL(dup3, streams[STDIN], STDIN);
    // With this second writer, the death of the agent does not look like the end of the input.
    long input = check(SYSCALL(openat, AT_FDCWD, "/proc/self/fd/0", O_WRONLY | O_CLOEXEC), "its input cannot be held open");
    // This is fork(2), which aarch64 does not have.
    long command = check(SYSCALL(clone, SIGCHLD), "no process can be created");
    if (command == 0) {
        return become_command(streams, arguments + 2, environment);
    }
    SYSCALL(close, streams[STDOUT]);
    SYSCALL(close, streams[STDERR]);
    return supervise(command, agent, signals, input);
}
